/** Encodes an indexed-colour PNG with one byte per pixel, for maps that have too many cells to draw as markup. */
import { crc32, deflateSync } from 'node:zlib';

/** `colors` has at most 256 entries of the form `#rrggbb`. `pixels` has their indexes, row by row. */
export function indexedPng(width: number, height: number, pixels: Uint8Array, colors: readonly string[]): Buffer {
  const rows = Buffer.alloc((width + 1) * height); // each row starts with a filter byte, which is 0 for none
  for (let y = 0; y < height; y++) rows.set(pixels.subarray(y * width, (y + 1) * width), y * (width + 1) + 1);
  const head = Buffer.alloc(13);
  head.writeUInt32BE(width, 0);
  head.writeUInt32BE(height, 4);
  head.set([8, 3, 0, 0, 0], 8); // bit depth 8, colour type 3 (indexed)
  const palette = Buffer.from(colors.map((color) => color.slice(1)).join(''), 'hex');
  return Buffer.concat([
    Buffer.from([0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a]),
    chunk('IHDR', head),
    chunk('PLTE', palette),
    chunk('IDAT', deflateSync(rows, { level: 9 })),
    chunk('IEND', Buffer.alloc(0)),
  ]);
}

function chunk(type: string, data: Buffer): Buffer {
  const body = Buffer.concat([Buffer.from(type, 'latin1'), data]);
  const out = Buffer.alloc(body.length + 8);
  out.writeUInt32BE(data.length, 0);
  out.set(body, 4);
  out.writeUInt32BE(crc32(body), body.length + 4);
  return out;
}
