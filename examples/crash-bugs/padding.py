"""Pads numbers as the crate `protocol` does, so that Ordeal can recognize a value in the files."""

TORN = -999999999999
LETTERS = b"0123456789bcdfghjklmnpqrstvwxzBCDFGHJKLMNPQRSTVWXZ"
LETTER_OF_BYTE = bytes(LETTERS[byte * len(LETTERS) // 256] for byte in range(256))
MASK = (1 << 64) - 1


def pad(number: int, size: int) -> str:
    heading = f"v{number}_{size}_"
    length = max(0, size - len(heading))

    # The generator is SplitMix64.
    state = (number ^ (size >> 20) ^ (size << 44)) & MASK
    filler = bytearray()
    while len(filler) < length:
        state = (state + 0x9E3779B97F4A7C15) & MASK
        mixed = (state ^ (state >> 30)) * 0xBF58476D1CE4E5B9 & MASK
        mixed = (mixed ^ (mixed >> 27)) * 0x94D049BB133111EB & MASK
        filler += (mixed ^ (mixed >> 31)).to_bytes(8, "little")
    return heading + filler[:length].translate(LETTER_OF_BYTE).decode()


def unpad(stored: str) -> int:
    number, size = (int(word) for word in stored[1:].split("_")[:2])
    return number if stored == pad(number, size) else TORN
