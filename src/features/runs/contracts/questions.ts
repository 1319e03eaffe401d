/** Detects whether an agent's last message contains a question. */

/** Fenced blocks and inline spans. A fence that is never closed runs to the end of the message. */
const CODE =
  /^[ \t>]*(`{3,}(?=[^`\n]*$)|~{3,})[^]*?(?:^[ \t>]*\1|(?![^]))|(?<!`)(`+)(?!`)[^\n]*?(?<!`)\2(?!`)/gm;
/** A URL has only ASCII characters, and a question mark belongs to it only if a query follows. */
const URL =
  /(?:\b[a-z][a-z\d+.-]{0,30}:\/\/|\bwww\.)[!-~]*[\w/=&%#]|\?[\w%.[\]-]{1,100}=[!-~]*[\w/=&%#]/gi;
/** The characters that Unicode names as question marks or interrobangs, as used in running text. */
const QUESTION_MARK =
  /[?¿\u037E\u055E\u061F\u1367\u1945\u203D\u2047-\u2049\u2753\u2754\u2CFA\u2CFB\u2E18\u2E2E\u2E54\uA60F\uA6F7\uFE16\uFE56\uFF1F\u{11143}\u{1E95F}]/u;
/** Greek text normally has a semicolon in place of U+037E, its question mark. */
const GREEK_QUESTION = /\p{Script=Greek}{2};/u;
/** The room that `messageTail` leaves for opening a code block. */
const FENCE_CHARS = 8;

/** Whether the message has a question mark, of any script, outside code and URLs. */
export function isQuestion(message: string): boolean {
  const prose = message.replaceAll(CODE, ' ').replaceAll(URL, ' ');
  return QUESTION_MARK.test(prose) || GREEK_QUESTION.test(prose);
}

/**
 * Returns the end of a long message, in at most `max` characters. If the end alone would hide a
 * question, the line that asks it goes first. If the end starts inside a code block, that block is
 * opened again, so that its text does not count as a question.
 */
export function messageTail(message: string, max: number): string {
  if (message.length <= max) return message;
  const tail = message.slice(-max);
  const asks = isQuestion(message);
  if (isQuestion(tail) === asks) return tail;
  const question = asks
    ? message.replaceAll(CODE, '…').split('\n').findLast(isQuestion)
    : undefined;
  const end =
    question === undefined
      ? 0
      : question.replaceAll(URL, (url) => ' '.repeat(url.length)).search(QUESTION_MARK) + 1;
  const head =
    question === undefined ? '' : `${question.slice(0, end || undefined).slice(-max / 4)}\n…\n`;
  const start = message.length - (max - head.length) + FENCE_CHARS;
  const block = [...message.matchAll(CODE)].find(
    ({ index, 0: code }) => index < start && start < index + code.length,
  );
  const opening = block === undefined ? '' : block[1] === undefined ? block[2]! : `${block[1]}\n`;
  return `${head}${opening.slice(-FENCE_CHARS)}${message.slice(start)}`;
}
