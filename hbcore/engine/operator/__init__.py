"""Operator commands: impact plans, overrides and what-if forecasts."""
