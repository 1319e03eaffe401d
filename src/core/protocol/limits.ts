/**
 * Size limits for messages, both in frames (the batches of messages that hosts exchange) and in
 * JSON from other programs. They are enforced before memory or time is spent on a message.
 */

/**
 * The largest frame including its authentication tag, and the largest CloudEvent. It is a quarter
 * of the 4 MiB that may be pending for one peer.
 */
export const FRAME_BYTES_MAX: number = 1024 * 1024;
/**
 * The number of messages at which a frame should be sent. Larger batches save no measurable CPU and
 * add latency.
 */
export const FRAME_MESSAGES_FLUSH = 256;
/** The most messages in a frame. */
export const FRAME_MESSAGES_MAX = 1000;
/** The deepest nesting of objects and arrays, with the envelope as the first level. */
export const DEPTH_MAX = 64;
/** The most fields in one object. */
export const KEYS_MAX = 1024;
/** The longest string, in UTF-8 bytes. */
export const STRING_BYTES_MAX: number = 256 * 1024;
/** The longest name in an envelope (source, subject, audience and so on), in UTF-16 code units. */
export const NAME_UNITS_MAX = 1024;
/** The most approvals, and the most required capabilities, in one envelope. */
export const LIST_MAX = 64;
/** The total size of an envelope's names in UTF-8 bytes, which must fit a 16-bit field. */
export const NAMES_BYTES_MAX = 0xffff;
/**
 * The largest time, duration or counter in an envelope. As milliseconds, 48 bits last until the
 * year 10889.
 */
export const UINT48_MAX: number = 2 ** 48 - 1;

/**
 * The length of the text in UTF-8 bytes. A lone surrogate counts as the three bytes of its
 * replacement character.
 */
export function utf8Length(text: string): number {
  let bytes = 0;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 0x80) {
      bytes += 1;
    } else if (unit < 0x800) {
      bytes += 2;
    } else if ((unit & 0xfc00) === 0xd800 && (text.charCodeAt(i + 1) & 0xfc00) === 0xdc00) {
      bytes += 4;
      i += 1;
    } else {
      bytes += 3;
    }
  }
  return bytes;
}

/** Whether the text is at most `STRING_BYTES_MAX` long as UTF-8. */
export function fitsStringLimit(text: string): boolean {
  return (
    text.length * 3 <= STRING_BYTES_MAX ||
    (text.length <= STRING_BYTES_MAX && utf8Length(text) <= STRING_BYTES_MAX)
  );
}
