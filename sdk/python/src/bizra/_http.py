"""HTTP requests with deadlines over a pool of kept-alive connections. Every failure is a `RequestError`."""

import encodings.idna  # noqa: F401 (a fork during the first connection's import of it would deadlock the child)
import http.client
import io
import os
import re
import socket
import ssl
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager, suppress
from email.utils import mktime_tz, parsedate_tz
from typing import Any
from urllib.parse import urlsplit

from ._encoding import as_integer, as_text, parse_json
from ._proxy import proxy_for
from .errors import HistoryChanged, RequestError

RESPONSE_MAX_BYTES = 4 * 2**20
_IDLE_CONNECTIONS_MAX = 16
# Nodes send a heartbeat after 10 idle seconds.
_STREAM_SILENCE_SECONDS = 30
_STREAM_PIECE_BYTES = 65536
_RETRY_AFTER_MAX_SECONDS = 3600
# Besides all server errors: a timeout, a node that is behind, and a rate limit.
_TRANSIENT_STATUSES = (408, 412, 429)
# A client spreads its requests as if this many shared the rate limit.
_SHARERS = 4


class _DeadlineReader(io.RawIOBase):
    """Reads from a socket until a deadline. A socket's own timeout starts again with every byte."""

    def __init__(self, sock: socket.socket, deadline: float) -> None:
        self.deadline = deadline
        self._socket = sock
        self._file = sock.makefile("rb", buffering=0)

    def makefile(self, _mode: str) -> io.BufferedIOBase:
        """Lets `HTTPResponse` use this object in place of the socket."""
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        self._socket.settimeout(_remaining(self.deadline))
        return self._file.readinto(buffer)

    def close(self) -> None:
        self._file.close()
        super().close()


class Transport:
    """Sends requests to one base URL. It is thread-safe without locks, which a forked child could inherit held."""

    def __init__(
        self, url: str, token: str | Callable[[], str] | None, ca_file: str | os.PathLike[str] | None, timeout: float
    ) -> None:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.username or parts.query:
            raise ValueError("the URL must have the form http://HOST:PORT or https://HOST:PORT, with an optional path")
        if ca_file is not None and parts.scheme != "https":
            raise ValueError("ca_file needs an https URL")

        self._tls = ssl.create_default_context(cafile=ca_file) if parts.scheme == "https" else None
        self._host = parts.hostname
        self._port = parts.port or (443 if self._tls else 80)
        self._proxy = proxy_for(parts.scheme, self._host, self._port)
        self._target_prefix = parts.path.rstrip("/")
        self._proxy_headers: dict[str, str] = {}
        # Many proxies allow a tunnel only to port 443, so only HTTPS uses one.
        if self._proxy and not self._tls:
            self._target_prefix = f"http://{parts.netloc}{self._target_prefix}"
            self._proxy_headers = self._proxy.headers

        self._token = token
        self._timeout = timeout
        self._pool: tuple[int, list[http.client.HTTPConnection]] = os.getpid(), []
        # The monotonic time until which the last response asks background work to wait.
        self.pause_until = 0.0

    def request(self, path: str, body: bytes | None = None, wait: float = 0) -> Any:
        """Sends a GET, or a POST of `body`, and returns the JSON response. `wait` extends the deadline."""
        headers = self._authorization() | ({} if body is None else {"Content-Type": "application/json"})
        deadline = time.monotonic() + self._timeout + wait

        idle = self._take_idle()
        with self._translate_errors():
            if idle is not None:
                try:
                    return self._exchange(idle, path, headers, body, deadline)
                except ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError:
                    pass  # The server may have closed the idle connection. Every request is safe to repeat.
            return self._exchange(self._connection(), path, headers, body, deadline)

    def stream(self, path: str, headers: dict[str, str]) -> Generator[bytes]:
        """Yields a response in pieces as they arrive, over a connection of its own."""
        headers = self._authorization() | headers
        connection = self._connection()
        try:
            with self._translate_errors():
                response, reader = self._send(connection, path, headers, None, time.monotonic() + self._timeout)
                with response:
                    if response.status != 200:
                        raise _rejection(response, response.read(RESPONSE_MAX_BYTES))
                    if response.headers.get_content_type() != "text/event-stream":
                        raise bad_response("it is not an event stream")
                    while True:
                        reader.deadline = time.monotonic() + _STREAM_SILENCE_SECONDS
                        if not (piece := response.read1(_STREAM_PIECE_BYTES)):
                            return
                        yield piece
        finally:
            connection.close()

    def close(self) -> None:
        while idle := self._take_idle():
            idle.close()

    def _idle(self) -> list[http.client.HTTPConnection]:
        """Returns this process's idle connections. On an inherited one, it could read another process's response."""
        owner, connections = self._pool
        if owner != os.getpid():
            self._pool = os.getpid(), []
            for connection in connections:
                connection.close()
        return self._pool[1]

    def _take_idle(self) -> http.client.HTTPConnection | None:
        with suppress(IndexError):
            return self._idle().pop()
        return None

    def _authorization(self) -> dict[str, str]:
        token = ((self._token() if callable(self._token) else self._token) or "").strip()
        # The HTTP library would quote an invalid token in its error message.
        if not re.fullmatch("[!-~]*", token):
            raise ValueError("a token must consist of printable ASCII characters, without spaces")
        return {"Authorization": f"Bearer {token}"} if token else {}

    def _connection(self) -> http.client.HTTPConnection:
        proxy = self._proxy
        host, port = (proxy.host, proxy.port) if proxy else (self._host, self._port)
        if not self._tls:
            return http.client.HTTPConnection(host, port)

        connection = http.client.HTTPSConnection(host, port, context=self._tls)
        if proxy:
            connection.set_tunnel(self._host, self._port, dict(proxy.headers))
        return connection

    def _send(
        self,
        connection: http.client.HTTPConnection,
        path: str,
        headers: dict[str, str],
        body: bytes | None,
        deadline: float,
    ) -> tuple[http.client.HTTPResponse, _DeadlineReader]:
        if connection.sock is None:
            connection.timeout = _remaining(deadline)
            connection.connect()
        connection.sock.settimeout(_remaining(deadline))
        method = "GET" if body is None else "POST"
        connection.request(method, self._target_prefix + path, body, headers | self._proxy_headers)

        reader = _DeadlineReader(connection.sock, deadline)
        connection.response_class = lambda _socket, method: http.client.HTTPResponse(reader, method=method)  # type: ignore[assignment, arg-type]
        return connection.getresponse(), reader

    def _exchange(
        self,
        connection: http.client.HTTPConnection,
        path: str,
        headers: dict[str, str],
        body: bytes | None,
        deadline: float,
    ) -> Any:
        try:
            response, _ = self._send(connection, path, headers, body, deadline)
            with response:
                content = response.read(RESPONSE_MAX_BYTES + 1)
                if len(content) > RESPONSE_MAX_BYTES:
                    raise bad_response("it is too large")
                if response.length:
                    raise http.client.IncompleteRead(content, response.length)
        except BaseException:
            connection.close()
            raise

        if len(idle := self._idle()) < _IDLE_CONNECTIONS_MAX and not response.will_close:
            idle.append(connection)
        else:
            connection.close()

        rejection = None if 200 <= response.status < 300 else _rejection(response, content)
        pause = max(_rate_limit_pause(response), rejection.retry_after if rejection else 0)
        self.pause_until = time.monotonic() + pause
        if rejection:
            raise rejection

        try:
            return parse_json(content)
        except ValueError as error:
            raise bad_response("it is not JSON") from error

    @contextmanager
    def _translate_errors(self) -> Iterator[None]:
        server = f"{self._host}:{self._port}"
        if self._proxy:
            server += f" through the proxy {self._proxy.host}:{self._proxy.port}"

        try:
            yield
        except ssl.SSLCertVerificationError as error:
            detail = f"{server}: {error.verify_message}; for a private CA, set ca_file"
            raise RequestError("UntrustedCertificate", detail) from error
        except (OSError, http.client.HTTPException) as error:
            raise RequestError("NoResponse", f"{server}: {error!r:.200}", transient=True) from error


def convert_response[T](body: Any, convert: Callable[[Any], T]) -> T:
    try:
        return convert(body)
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise bad_response(repr(error)) from error


def bad_response(detail: str) -> RequestError:
    return RequestError("BadResponse", f"the response is not from a BIZRA REST API: {detail}", transient=True)


def problem_error(status: int, content: bytes, retry_after: float = 0) -> RequestError:
    """Converts a problem document, or any other error page of a proxy."""
    transient = status in _TRANSIENT_STATUSES or status >= 500
    try:
        problem = parse_json(content)
        reason = as_text(problem["title"])
        detail = as_text(problem["detail"])
        if reason == "HistoryChanged":
            return HistoryChanged(detail, as_integer(problem["commonHeight"]))
        transient = transient or problem.get("retry") is True
    except ValueError, KeyError, TypeError:
        reason = "HttpError"
        detail = f"status {status}: {content[:200].decode(errors='replace')!r}"
    return RequestError(reason, detail, status, transient, retry_after)


def _rejection(response: http.client.HTTPResponse, content: bytes) -> RequestError:
    header = response.headers.get("Retry-After", "").strip()
    seconds = 0.0
    if re.fullmatch("[0-9]+", header):
        seconds = float(header)
    elif (date := parsedate_tz(header)) and date[0] <= 9999:
        seconds = max(0, mktime_tz(date) - time.time())
    return problem_error(response.status, content, min(seconds, _RETRY_AFTER_MAX_SECONDS))


def _rate_limit_pause(response: http.client.HTTPResponse) -> float:
    """Spreads the second half of a gateway's quota over the rest of its period, with room for other replicas."""
    headers = [response.headers.get(f"x-ratelimit-{name}", "") for name in ("limit", "remaining", "reset")]
    numbers = [int(number[0]) for header in headers if (number := re.match("[0-9]{1,10}", header))]
    if len(numbers) < len(headers):
        return 0

    limit, remaining, reset = numbers
    is_half_used = 2 * remaining < limit
    if not is_half_used:
        return 0
    return min(_SHARERS * reset / (remaining + _SHARERS), _RETRY_AFTER_MAX_SECONDS)


def _remaining(deadline: float) -> float:
    if (seconds := deadline - time.monotonic()) <= 0:
        raise TimeoutError("timed out")
    return seconds
