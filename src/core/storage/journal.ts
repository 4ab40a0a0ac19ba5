import { crc32 } from '../util/hash.ts';
import { decodeBytes } from '../wire/packing.ts';
import type { Put } from './engine.ts';
import { RESTORE_ADVICE, StorageError } from './storage-error.ts';

/**
 * The format of the journal: batches in a file that was filled with zeros before. A commit only has to append one
 * batch and sync. A frame is one batch: a header (magic number, batch number, length and checksum of the body,
 * number of sectors that are all zeros, checksum of the header), the puts, and padding up to the next page. So no two
 * frames share a page.
 */

export const PAGE_BYTES = 4096;
/** A device writes a sector completely or not at all. */
export const SECTOR_BYTES = 512;
const MAGIC_NUMBER = 0x4163_4a31;
const HEADER_BYTES = 28;
const CHECKSUMMED_HEADER_BYTES = 24;
/** The byte that pads a frame. */
export const PADDING_BYTE = 0xff;
/** The header of a put: the length of the key, and the length of the value plus 1, or 0 for a removal. */
const PUT_HEADER_BYTES = 6;

/** A batch and its number. The numbers of consecutive frames are consecutive. */
export type Frame = { readonly number: number; readonly batch: readonly Put<Uint8Array>[] };

export function serializeFrame({ number, batch }: Frame): Uint8Array {
  let bodyBytes = 0;
  for (const [key, value] of batch) bodyBytes += PUT_HEADER_BYTES + key.length + (value?.length ?? 0);
  const bytes = new Uint8Array(Math.ceil((HEADER_BYTES + bodyBytes) / PAGE_BYTES) * PAGE_BYTES);
  const view = new DataView(bytes.buffer);
  let position = HEADER_BYTES;
  for (const [key, value] of batch) {
    view.setUint16(position, key.length);
    view.setUint32(position + 2, value === null ? 0 : value.length + 1);
    position += PUT_HEADER_BYTES;
    for (let i = 0; i < key.length; i += 1) bytes[position + i] = key.charCodeAt(i);
    position += key.length;
    if (value === null) continue;
    bytes.set(value, position);
    position += value.length;
  }
  bytes.fill(PADDING_BYTE, position);
  view.setUint32(0, MAGIC_NUMBER);
  view.setUint32(4, Math.floor(number / 2 ** 32));
  view.setUint32(8, number >>> 0);
  view.setUint32(12, bodyBytes);
  view.setUint32(16, crc32(bytes.subarray(HEADER_BYTES, position)));
  view.setUint32(20, countZeroSectors(bytes, 0, position));
  view.setUint32(CHECKSUMMED_HEADER_BYTES, crc32(bytes.subarray(0, CHECKSUMMED_HEADER_BYTES)));
  return bytes;
}

/**
 * Reads the frames at the beginning of a file, up to the first incomplete one.
 *
 * A crash may leave any sectors of the last frame unwritten, which are then zeros. Such a frame was never
 * acknowledged, and is ignored. A frame with no more zero sectors than its header says, or with other frames behind
 * it, was acknowledged. If its checksum is wrong, it is corrupt.
 *
 * @param fileName the name of the file for errors
 * @throws StorageError when an acknowledged frame is corrupt
 */
export function readFrames(bytes: Uint8Array, fileName: string): Frame[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const frames: Frame[] = [];
  let position = 0;
  for (;;) {
    const header = readHeader(bytes, view, position);
    const previousNumber = frames.at(-1)?.number;
    const isNextFrame =
      header !== null && (previousNumber === undefined || header.number === previousNumber + 1);
    const batch = isNextFrame ? readBody(bytes, view, position, header) : null;
    if (header === null || batch === null) {
      if (!isUnfinished(bytes, view, position, header))
        throw createCorruptFrameError(fileName, position, previousNumber);
      return frames;
    }
    frames.push({ number: header.number, batch });
    position += header.frameBytes;
  }
}

type FrameHeader = {
  readonly number: number;
  readonly bodyBytes: number;
  readonly frameBytes: number;
  readonly crc: number;
  /** The number of sectors of the frame that are all zeros. Only binary values can produce such sectors. */
  readonly zeroSectors: number;
};

function readHeader(bytes: Uint8Array, view: DataView, position: number): FrameHeader | null {
  if (position + HEADER_BYTES > bytes.length || view.getUint32(position) !== MAGIC_NUMBER) return null;
  if (
    crc32(bytes.subarray(position, position + CHECKSUMMED_HEADER_BYTES)) !==
    view.getUint32(position + CHECKSUMMED_HEADER_BYTES)
  )
    return null;
  const bodyBytes = view.getUint32(position + 12);
  return {
    number: view.getUint32(position + 4) * 2 ** 32 + view.getUint32(position + 8),
    bodyBytes,
    frameBytes: Math.ceil((HEADER_BYTES + bodyBytes) / PAGE_BYTES) * PAGE_BYTES,
    crc: view.getUint32(position + 16),
    zeroSectors: view.getUint32(position + 20),
  };
}

function readBody(
  bytes: Uint8Array,
  view: DataView,
  start: number,
  header: FrameHeader,
): Put<Uint8Array>[] | null {
  let position = start + HEADER_BYTES;
  const end = position + header.bodyBytes;
  if (end > bytes.length || crc32(bytes.subarray(position, end)) !== header.crc) return null;
  const batch: Put<Uint8Array>[] = [];
  while (position < end) {
    const keyBytes = view.getUint16(position);
    const valueBytes = view.getUint32(position + 2) - 1;
    position += PUT_HEADER_BYTES;
    const key = decodeBytes(bytes.subarray(position, position + keyBytes));
    position += keyBytes;
    batch.push([key, valueBytes < 0 ? null : bytes.subarray(position, position + valueBytes)]);
    position += Math.max(0, valueBytes);
  }
  return batch;
}

/** Whether the bytes at this position can be an unfinished frame, or unused space. */
function isUnfinished(
  bytes: Uint8Array,
  view: DataView,
  position: number,
  header: FrameHeader | null,
): boolean {
  const end = position + (header?.frameBytes ?? PAGE_BYTES);
  for (let laterPosition = end; laterPosition + HEADER_BYTES <= bytes.length; laterPosition += PAGE_BYTES) {
    if (readHeader(bytes, view, laterPosition) !== null) return false;
  }
  if (end > bytes.length) return true;
  if (header === null) return countZeroSectors(bytes, position, position + SECTOR_BYTES) > 0;
  return countZeroSectors(bytes, position, end) > header.zeroSectors;
}

function countZeroSectors(bytes: Uint8Array, from: number, to: number): number {
  let count = 0;
  for (let sector = from; sector < to; sector += SECTOR_BYTES) {
    let zeros = 0;
    while (zeros < SECTOR_BYTES && bytes[sector + zeros] === 0) zeros += 1;
    if (zeros === SECTOR_BYTES) count += 1;
  }
  return count;
}

function createCorruptFrameError(
  fileName: string,
  position: number,
  previousNumber: number | undefined,
): StorageError {
  const batchName = previousNumber === undefined ? 'the first batch' : `batch ${previousNumber + 1}`;
  return new StorageError(
    'corrupt',
    `${batchName} of the journal (${fileName}, byte ${position}) is corrupt`,
    `acknowledged data is lost on this node; ${RESTORE_ADVICE}`,
  );
}
