"""Building blocks of the parsers: lines, values, addresses, YAML nodes and paste artifacts."""
