"""The parts of scripts/bench-peers, which compares Stonecrop with other S3 servers."""
