"""The program of the recorder's pod. It prints each app's lines behind a number, and passes `NUMBER LINE` back."""

import asyncio
import itertools
import sys
from contextlib import suppress


async def main():
    apps, numbers = {}, itertools.count()

    async def serve(reader, writer):
        number = str(next(numbers))
        apps[number] = writer
        with suppress(ConnectionError):
            async for line in reader:
                sys.stdout.write(f"{number} {line.decode()}")
        sys.stdout.write(f"{number} closed\n")
        apps.pop(number).close()

    await asyncio.start_server(serve, port=7000)
    sys.stdout.write("listening\n")
    while order := await asyncio.to_thread(sys.stdin.readline):
        number, line = order.split(" ", 1)
        if number in apps:
            apps[number].write(line.encode())


if __name__ == "__main__":
    asyncio.run(main())
