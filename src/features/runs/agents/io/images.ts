/**
 * Recognizes the image formats that models accept and that a browser shows without running
 * anything. SVG is not one of them.
 */

export type ImageFormat = 'png' | 'jpg' | 'gif' | 'webp';

export const IMAGE_BYTES_MAX: number = 10 * 1024 * 1024;
export const NOT_AN_IMAGE = 'it is not a PNG, JPEG, GIF or WebP image';
export const IMAGE_TOO_LARGE: string = `it is larger than ${IMAGE_BYTES_MAX / 2 ** 20} MiB`;

/** Each format with the pattern of its first bytes in hexadecimal. */
const SIGNATURES: readonly (readonly [ImageFormat, RegExp])[] = [
  ['png', /^89504e470d0a1a0a/],
  ['jpg', /^ffd8ff/],
  ['gif', /^474946383[79]61/],
  ['webp', /^52494646.{8}57454250/],
];

export function imageFormat(bytes: Uint8Array): ImageFormat | undefined {
  const start = Buffer.from(bytes.subarray(0, 12)).toString('hex');
  return SIGNATURES.find(([, pattern]) => pattern.test(start))?.[0];
}

export function hasImageName(path: string): boolean {
  return /\.(?:png|jpe?g|gif|webp)$/i.test(path);
}
