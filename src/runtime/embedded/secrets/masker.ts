/**
 * Finds and replaces secrets in text and bytes, both verbatim and in common encodings (JSON, URL,
 * base64 and UTF-16).
 */
import { escapeRegExp } from '../../../core/kernel/escape-regexp.ts';
import type { Secret } from './classify.ts';

/**
 * The replacement for a secret. It is shorter than any secret, so masking never makes a field
 * exceed its length limit. It is valid inside a JSON string.
 */
export const MASK = '***';
/** The shortest base64 form that is masked. A shorter one would match unrelated data. */
const ENCODED_MIN = 8;
/**
 * The shortest partial secret that is masked where output was cut off. Fewer characters reveal
 * nothing.
 */
const FRAGMENT_MIN = 4;
const BASE64_LINE = 76;
/**
 * V8 rejects a regular expression with a much longer literal, so longer strings are matched in
 * pieces.
 */
const FORM_MAX = 8_192;

export interface MaskedStream {
  /** Forwards the masked chunk, holding back any suffix that could be the start of a secret. */
  push(chunk: Buffer): void;
  end(): void;
}

/**
 * Masks a fixed set of secrets. Bytes are handled as Latin-1 strings, one character per byte, so
 * that one regular expression works on any content.
 */
export class Masker {
  /**
   * Maps each encoded form of a secret, as Latin-1 bytes, to the name of the environment variable
   * that contains the secret.
   */
  readonly #names = new Map<string, string>();
  readonly #inBytes: RegExp;
  readonly #inText: RegExp;

  constructor(secrets: readonly Secret[]) {
    const texts = new Set<string>();
    for (const { name, value } of secrets) {
      for (const form of encodedForms(value).flatMap(inPieces)) {
        texts.add(form);
        this.#names.set(Buffer.from(form).toString('latin1'), name);
      }
      for (const piece of inPieces(value)) {
        this.#names.set(Buffer.from(piece, 'utf16le').toString('latin1'), name);
      }
    }
    this.#inBytes = alternationPattern([...this.#names.keys()]);
    this.#inText = alternationPattern([...texts]);
  }

  text(text: string): string {
    return text.replace(this.#inText, MASK);
  }

  /** Returns the same buffer if it contains no secret. */
  bytes(bytes: Buffer): Buffer {
    const text = bytes.toString('latin1');
    const masked = text.replace(this.#inBytes, MASK);
    return masked === text ? bytes : Buffer.from(masked, 'latin1');
  }

  /** Returns the name of the environment variable for each occurrence of a secret. */
  find(bytes: Buffer): string[] {
    return Array.from(bytes.toString('latin1').matchAll(this.#inBytes), ([form]) =>
      this.#names.get(form)!,
    );
  }

  /**
   * Masks an excerpt of a stream. `cut` says at which edges the stream was cut off. There, a
   * fragment of a secret is masked too.
   */
  part(bytes: Buffer, cut: { readonly atStart: boolean; readonly atEnd: boolean }): Buffer {
    let text = bytes.toString('latin1').replace(this.#inBytes, MASK);
    const fragmentLength = cut.atStart ? this.#leadingFragment(text) : 0;
    if (fragmentLength >= FRAGMENT_MIN) text = MASK + text.slice(fragmentLength);
    const fragmentStart = cut.atEnd ? this.#partialSecretStart(text) : text.length;
    if (text.length - fragmentStart >= FRAGMENT_MIN) text = text.slice(0, fragmentStart) + MASK;
    return Buffer.from(text, 'latin1');
  }

  /**
   * Returns a stream that masks its input and passes it to `sink`, even if a secret spans several
   * chunks.
   */
  stream(sink: (chunk: Buffer) => void): MaskedStream {
    let heldBack = '';
    return {
      push: (chunk) => {
        const text = heldBack + chunk.toString('latin1');
        // Hold back a possible start of a secret, but never split a complete match.
        let end = this.#partialSecretStart(text);
        for (const match of text.matchAll(this.#inBytes)) {
          if (match.index < end) end = Math.max(end, match.index + match[0].length);
        }
        heldBack = text.slice(end);
        if (end > 0) sink(Buffer.from(text.slice(0, end).replace(this.#inBytes, MASK), 'latin1'));
      },
      end: () => {
        const rest = Buffer.from(heldBack, 'latin1');
        heldBack = '';
        if (rest.length > 0) sink(this.part(rest, { atStart: false, atEnd: true }));
      },
    };
  }

  /**
   * Returns the index of the longest suffix of `text` that is a prefix of a secret, or the length
   * of `text` if there is none.
   */
  #partialSecretStart(text: string): number {
    let from = text.length;
    for (const form of this.#names.keys()) {
      const first = form[0]!;
      for (
        let at = text.indexOf(first, text.length - form.length + 1);
        at >= 0 && at < from;
        at = text.indexOf(first, at + 1)
      ) {
        if (form.startsWith(text.slice(at))) from = at;
      }
    }
    return from;
  }

  /** Returns the length of the longest prefix of `text` that is a suffix of a secret. */
  #leadingFragment(text: string): number {
    let longest = 0;
    for (const form of this.#names.keys()) {
      for (let length = form.length - 1; length > longest; length--) {
        if (text.startsWith(form.slice(-length))) longest = length;
      }
    }
    return longest;
  }
}

function encodedForms(value: string): string[] {
  const escaped = (text: string): string => JSON.stringify(text).slice(1, -1);
  const unicode = (char: string): string =>
    `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;
  const json = escaped(value);
  const url = encodeURIComponent(Buffer.from(value).toString());
  return [
    value,
    json,
    escaped(json), // JSON within JSON: a tool's result in an agent's event stream
    json.replaceAll('/', '\\/'),
    json.replace(/[\u0080-\uffff]/g, unicode), // as Python escapes it
    json.replace(/[<>&]/g, unicode), // as Go escapes it
    url,
    url.replaceAll('%2F', '/'),
    url.replace(/%[0-9A-F]{2}/g, (code) => code.toLowerCase()),
    new URLSearchParams({ v: value }).toString().slice(2),
    ...base64Forms(Buffer.from(value)),
  ];
}

/**
 * Returns the base64 forms of a secret. Inside longer data, its encoding depends on its byte offset
 * modulo 3. So there is one form for each offset, without the edge characters that also depend on
 * the neighbouring bytes.
 */
function base64Forms(bytes: Buffer): string[] {
  const offsetForms = [0, 1, 2].map((offset) =>
    Buffer.concat([Buffer.alloc(offset), bytes])
      .toString('base64')
      .slice(Math.ceil((offset * 4) / 3), Math.floor(((offset + bytes.length) * 4) / 3)),
  );
  // As base64(1) prints it.
  const wrapped = offsetForms[0]!.match(new RegExp(`.{1,${BASE64_LINE}}`, 'g')) ?? [];
  const urlSafe = offsetForms.map((core) => core.replaceAll('+', '-').replaceAll('/', '_'));
  return [...offsetForms, ...wrapped, ...urlSafe].filter((form) => form.length >= ENCODED_MIN);
}

function inPieces(form: string): string[] {
  const size = Math.ceil(form.length / Math.ceil(form.length / FORM_MAX));
  return Array.from({ length: Math.ceil(form.length / size) }, (_, i) =>
    form.slice(i * size, (i + 1) * size),
  );
}

/** Builds a pattern that matches any of the strings, trying the longest first. */
function alternationPattern(forms: readonly string[]): RegExp {
  const sources = forms.toSorted((a, b) => b.length - a.length).map(escapeRegExp);
  return new RegExp(sources.length === 0 ? '(?!)' : sources.join('|'), 'g');
}
