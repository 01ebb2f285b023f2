"""The profiles of `scripts/bench peers`, which measure servers on emulated hardware. `rows` lists them."""
