"""The pauses between attempts."""

import math
import random
import time
from collections.abc import Callable

from .errors import RequestError

READ_RETRY_SECONDS = 10.0


class Backoff:
    """Pauses that double from 50 ms to `pause_max` seconds, within a total time."""

    def __init__(self, seconds: float = math.inf, pause_max: float = 1) -> None:
        self._deadline = time.monotonic() + seconds
        self._pause = 0.05
        self._pause_max = pause_max

    def next_pause(self) -> float:
        pause = self._pause
        self._pause = min(2 * pause, self._pause_max)
        return pause * random.uniform(0.75, 1)

    def sleep_or_raise(self, error: RequestError) -> None:
        """Pauses for at least the error's `Retry-After`, or raises the error if that would take too long."""
        pause = max(self.next_pause(), error.retry_after)
        if time.monotonic() + pause > self._deadline:
            raise error
        time.sleep(pause)


def with_retries[T](operation: Callable[[], T], is_transient: Callable[[Exception], bool]) -> T:
    """Repeats an operation for about 10 seconds after its first transient failure."""
    deadline = math.inf
    backoff = Backoff()
    while True:
        try:
            return operation()
        except Exception as error:
            deadline = min(deadline, time.monotonic() + READ_RETRY_SECONDS)
            if not is_transient(error) or time.monotonic() > deadline:
                raise
        time.sleep(backoff.next_pause())
