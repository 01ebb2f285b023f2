"""The query engines and the checks of scripts/compatibility/table-engines."""
