"""The pauses between attempts."""

import math
import random
import time

from .errors import RequestError

READ_RETRY_SECONDS = 10.0


class Backoff:
    """Pauses that double from 50 ms to 1 s, within a total time."""

    def __init__(self, seconds: float = math.inf) -> None:
        self._deadline = time.monotonic() + seconds
        self._pause = 0.05

    def next_pause(self) -> float:
        pause, self._pause = self._pause, min(2 * self._pause, 1)
        return pause * random.uniform(0.75, 1)

    def sleep_or_raise(self, error: RequestError) -> None:
        """Pauses for at least the error's `Retry-After`, or raises the error if that would take too long."""
        pause = max(self.next_pause(), error.retry_after)
        if time.monotonic() + pause > self._deadline:
            raise error
        time.sleep(pause)
