"""Formats Markdown tables."""

from support.measure import KIB, MIB


def row(*cells: object) -> str:
    return f"| {' | '.join(map(str, cells))} |"


def head(*columns: object) -> list[str]:
    return [row(*columns), f"|{'---|' * len(columns)}"]


def print_row(*cells: object) -> None:
    print(row(*cells), flush=True)


def print_head(*columns: object) -> None:
    print(*head(*columns), sep="\n", flush=True)


def size_name(size: int) -> str:
    return f"{size // MIB} MiB" if MIB <= size else f"{size // KIB} KiB"
