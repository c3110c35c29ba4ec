"""Virtual IP addresses, interface tables, TCP tickles and real server setup."""
