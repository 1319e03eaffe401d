/** Detects whether an agent's last message is a question or a request for input. */

/** How many sentences at the end of the message are examined. A question is often followed by a list of options. */
const SENTENCES_READ = 12;
const QUESTION = /[?？؟]["'”)*_]*$/;
const REQUEST =
  /\b(?:please|could you|can you|I need you to) (?:tell me|let me know|confirm|clarify|specify|provide|choose|decide)\b|\b(?:let me know|tell me) (?:which|what|where|whether|how)\b/i;
/** Matches a polite offer of further work, which needs no answer. */
const COURTESY =
  /\b(?:anything|something) else\b|\bif you(?:'d| would)? (?:need|want|like)\b|\bany (?:other|further|more) (?:questions|changes)\b|\bme to also\b/i;

export function isQuestion(message: string): boolean {
  const prose = message.replaceAll(/```[^]*?(?:```|$)|`[^`\n]*`/g, 'code').replaceAll('’', "'");
  return prose
    .split(/(?<=[.!?])\s+|(?<=[。！？])|\n/)
    .map((sentence) => sentence.trim())
    .filter((sentence) => /\p{L}/u.test(sentence))
    .slice(-SENTENCES_READ)
    .some((sentence) => (QUESTION.test(sentence) || REQUEST.test(sentence)) && !COURTESY.test(sentence));
}
