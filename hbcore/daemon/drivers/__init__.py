"""Drivers that carry out effects: addresses, the guard, TCP tickles, fencing and load balancers."""
