"""The hbctl and hbcored commands: argument parsing, prompts and terminal output."""
