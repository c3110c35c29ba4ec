"""The permanent tabs of the dashboard, one module per tab."""
