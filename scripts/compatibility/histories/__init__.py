"""The recorders of scripts/compatibility/keep-histories."""
