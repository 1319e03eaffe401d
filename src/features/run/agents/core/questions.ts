/** Detects whether an agent's last message contains a question. */

/** Fenced blocks and inline spans. A fence that is never closed runs to the end of the message. */
const CODE = /^[ \t>]*(`{3,}(?=[^`\n]*$)|~{3,})[^]*?(?:^[ \t>]*\1|(?![^]))|(?<!`)(`+)(?!`)[^\n]*?(?<!`)\2(?!`)/gm;
/** A URL has only ASCII characters, and a question mark belongs to it only if a query follows. */
const URL = /(?:\b[a-z][a-z\d+.-]{0,30}:\/\/|\bwww\.)[!-~]*[\w/=&%#]|\?[\w%.[\]-]{1,100}=[!-~]*[\w/=&%#]/gi;
/** The characters that Unicode names as question marks or interrobangs, as used in running text. */
const QUESTION_MARK =
  /[?¿\u037E\u055E\u061F\u1367\u1945\u203D\u2047-\u2049\u2753\u2754\u2CFA\u2CFB\u2E18\u2E2E\u2E54\uA60F\uA6F7\uFE16\uFE56\uFF1F\u{11143}\u{1E95F}]/u;
/** Greek text normally has a semicolon in place of U+037E, its question mark. */
const GREEK_QUESTION = /\p{Script=Greek}{2};/u;

/** Whether the message has a question mark, of any script, outside code and URLs. */
export function isQuestion(message: string): boolean {
  const prose = message.replaceAll(CODE, ' ').replaceAll(URL, ' ');
  return QUESTION_MARK.test(prose) || GREEK_QUESTION.test(prose);
}
