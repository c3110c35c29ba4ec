"""What this node knows about its peers and about its own connectivity."""
