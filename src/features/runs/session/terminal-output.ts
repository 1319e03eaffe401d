/**
 * Filters what a sandboxed program prints to the user's terminal. A terminal answers some control
 * sequences by typing into its input, and others write the clipboard or command a multiplexer. Only
 * sequences that draw, or whose answer a program cannot choose, pass.
 */
/* oxlint-disable no-control-regex -- control sequences are the subject */
import { StringDecoder } from 'node:string_decoder';

/**
 * A complete sequence of ECMA-48 (a CSI, a control string or a short one), or a lone control
 * character.
 */
const CONTROL =
  /\x1B\[[0-?]*[ -/]*[@-~]|\x1B[\]PX^_k][^\x07\x1B]*(?:\x07|\x1B\\)|\x1B(?![[\]PX^_k])[ -/]*[0-~]|[\x05\x1B\x80-\x9F]/g;
const UNFINISHED = /\x1B(?:\[[0-?]*[ -/]*|[\]PX^_k][^\x07\x1B]*\x1B?|[ -/]*)$/;
/**
 * Window operations (`t`) can report the title, and media copy (`i`) can start the printer's
 * command.
 */
const HARMLESS_CSI = /^\x1B\[.*[^ti]$/;
/** A title, a link, a query for a colour, a progress report, and the marks of a prompt. */
const HARMLESS_STRING =
  /^\x1B\](?:[0128];\P{Cc}*|(?:1[012]|4;\d+);\?|9;4[\d;]*|133;[\w;=]*)(?:\x07|\x1B\\)$/u;
const HARMLESS_SHORT = /^\x1B(?:[78=>DEHMc]|[()][0AB])$/;
const UNFINISHED_CHARS_MAX = 65_536;

/**
 * Returns a function that takes the chunks of one stream, and returns the text to print for each.
 */
export function outputFilter(): (chunk: Buffer) => string {
  const decoder = new StringDecoder();
  let held = '';
  return (chunk) => {
    const text = held + decoder.write(chunk);
    held = UNFINISHED.exec(text)?.[0] ?? '';
    if (held.length > UNFINISHED_CHARS_MAX) held = '';
    return text
      .slice(0, text.length - held.length)
      .replaceAll(CONTROL, (sequence) => (isHarmless(sequence) ? sequence : ''));
  };
}

function isHarmless(sequence: string): boolean {
  return (
    HARMLESS_CSI.test(sequence) || HARMLESS_STRING.test(sequence) || HARMLESS_SHORT.test(sequence)
  );
}
