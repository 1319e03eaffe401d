/**
 * Reads the decisions that an agent states: a JSON list between `<decisions>` tags in one of its
 * messages. Messages are the one channel that every agent has, and they cannot end up in the diff.
 * Does no I/O.
 */
import type { work } from '../../contracts/index.ts';
import { object } from './json-fields.ts';

const OPEN = '<decisions>';
const CLOSE = '</decisions>';
const DECISIONS_MAX = 6;
const TEXT_CHARS_MAX = 240;
const CUT = ' [cut]';
/** How much of a block that arrives in parts is kept. A longer one is unreadable. */
export const BLOCK_CHARS_MAX: number = 32 * 1024;
/**
 * A list that is never closed: the rest of its line, and the following lines that look like JSON.
 */
const UNCLOSED = /<decisions>\s*(?:```(?:json)?\s*)?\[.*(?:\n[ \t]*[[\]{}"].*)*/g;
const EXAMPLE = '[{"decision": "...", "reason": "..."}]';

export const HOW_TO_STATE_DECISIONS: string =
  `End your last message with the decisions behind your change that a later agent could not read from the code, as JSON: ${OPEN}${EXAMPLE}${CLOSE}. ` +
  `Give at most ${DECISIONS_MAX}, with one short sentence in each field, including earlier ones that you keep. Do not write them to a file.`;

/**
 * Separates the blocks of decisions from an agent's messages. A block may span messages, because
 * some programs print by lines.
 */
export class DecisionReader {
  /** What the agent was given, without layout. */
  readonly #given: string;
  /** The content of the last block. */
  #block: string | null = null;
  /**
   * Set while a block is open: the last message before it, and the text that has arrived since its
   * opening tag.
   */
  #open: { readonly before: string; readonly text: string } | null = null;

  /** A block that is part of `given`, such as the prompt, is an echo and not the agent's own. */
  constructor(given = '') {
    this.#given = withoutLayout(`${HOW_TO_STATE_DECISIONS}${given}`);
  }

  /** Removes a list that was never closed from the last message, once the agent has ended. */
  finish(said: string): string {
    const open = this.#isCutOff() ? this.#open! : null;
    // A program that prints by lines ends on a part of the list.
    const isPart = open !== null && open.text.includes(said) && /^\s*[[\]{}"]/.test(said);
    return isPart ? open.before : said.replaceAll(UNCLOSED, '').trim() || (open?.before ?? '');
  }

  /**
   * Returns the agent's last message without its blocks. That is `previous` if `message` has
   * nothing else. A block that is still open is left in the text, because it may never be closed.
   */
  read(message: string, previous = ''): string {
    const continued = message.includes(OPEN) ? null : this.#open;
    const text = continued === null ? message : `${OPEN}${continued.text}\n${message}`;
    // Gemini's messages are cumulative, so one may repeat the open block instead of continuing it.
    const before =
      this.#open !== null && text.includes(`${OPEN}${this.#open.text.trimEnd()}`)
        ? this.#open.before
        : previous;
    const parts = text.split(CLOSE);
    const rest = parts.pop()!;
    const prose = parts.map((part) => this.#withoutBlock(part)).join('');
    const at = rest.lastIndexOf(OPEN);
    const content = rest.slice(at + OPEN.length, at + OPEN.length + BLOCK_CHARS_MAX);
    this.#open =
      at < 0 ? null : { before: `${prose}${rest.slice(0, at)}`.trim() || before, text: content };
    return parts.length === 0 ? message.trim() : `${prose}${rest}`.trim() || before;
  }

  /**
   * Builds the record from the last block. `mask` hides secrets, which must happen before a text is
   * cut.
   */
  record(mask: (text: string) => string = (text) => text): work.DecisionRecord {
    const entries = this.#isCutOff() ? null : parseEntries(this.#block ?? '[]');
    if (entries === null) return { status: 'unreadable', decisions: [], omitted: 0 };
    const decisions = entries.slice(0, DECISIONS_MAX).map(({ decision, reason }) => ({
      decision: shortLine(decision, mask),
      reason: shortLine(reason, mask),
    }));
    return {
      status: entries.length === 0 ? 'none' : 'stated',
      decisions,
      omitted: entries.length - decisions.length,
    };
  }

  /** Whether a list was begun and never closed. A mere mention of the tag is no list. */
  #isCutOff(): boolean {
    return /^\s*(?:```(?:json)?\s*)?\[/.test(this.#open?.text ?? '');
  }

  /** `part` is text up to a closing tag. */
  #withoutBlock(part: string): string {
    const at = part.lastIndexOf(OPEN);
    const content = part.slice(at + OPEN.length);
    if (at < 0) return `${part}${CLOSE}`;
    if (!this.#given.includes(withoutLayout(`${OPEN}${content}${CLOSE}`))) this.#block = content;
    return part.slice(0, at);
  }
}

/** Removes all blocks from output that is not a message, such as standard error. */
export function withoutBlocks(text: string): string {
  const reader = new DecisionReader();
  return reader.finish(reader.read(text));
}

/**
 * Removes white space and backslashes, which differ if a program wraps its prompt or prints it as
 * JSON.
 */
function withoutLayout(text: string): string {
  return text.replaceAll(/\\[nrt]|[\s\\]/g, '');
}

/**
 * Returns null unless the block is a list of decisions. Line breaks count as spaces, because aider
 * wraps its output.
 */
function parseEntries(block: string): work.Decision[] | null {
  const json = block
    .replaceAll(/[\t\n\r]/g, ' ')
    .trim()
    .replaceAll(/^```(?:json)?|```$/g, '');
  let list: unknown;
  try {
    list = JSON.parse(json);
  } catch {
    return null;
  }
  if (!Array.isArray(list)) return null;
  const entries = list.flatMap((entry: unknown) => {
    const { decision, reason = '' } = object(entry) ?? {};
    return typeof decision === 'string' && decision.trim() !== '' && typeof reason === 'string'
      ? [{ decision, reason }]
      : [];
  });
  return entries.length === list.length ? entries : null;
}

/** Masks twice, because joining the lines can both break up and complete a secret. */
function shortLine(text: string, mask: (text: string) => string): string {
  const line = mask(mask(text).replaceAll(/[\s\p{Cc}\p{Bidi_Control}]+/gu, ' ')).trim();
  return (
    line.length <= TEXT_CHARS_MAX ? line : `${line.slice(0, TEXT_CHARS_MAX - CUT.length)}${CUT}`
  ).replaceAll(/\p{Cs}/gu, '\uFFFD');
}
