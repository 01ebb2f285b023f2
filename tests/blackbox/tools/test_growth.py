"""What scripts/faults/soak takes for growth."""

import math
import random

from support.growth import growth

HOUR = 3600


def samples(value, seed=1):
    generator = random.Random(seed)
    return [(at, value(at / HOUR) + generator.uniform(0, 50)) for at in range(0, HOUR, 10)]


def test_what_grows_is_found_under_what_comes_and_goes():
    found = growth(samples(lambda hours: 200 + 40 * hours + 100 * (hours * 37 % 1)))
    assert 15 < found.per_second * HOUR < 45, "at least so much, and no more than there is"
    assert 0.8 < found.seconds_until(280) / HOUR < 1.5


def test_noise_a_jump_and_a_fall_are_no_growth():
    for shape in (lambda _: 200, lambda hours: 200 + 100 * (hours > 0.9), lambda hours: 300 - 50 * hours):
        assert growth(samples(shape)).seconds_until(1000) == math.inf or growth(samples(shape)).seconds_until(1000) > 100 * HOUR
    assert growth([(0, 5)]).seconds_until(6) == math.inf
