/**
 * Reads the file in which the author of a reproduction describes its tests and the task's
 * requirements.
 */
import { decodeText, EncodingError } from '../../../../core/kernel/decode-text.ts';
import type { work } from '../../contracts/index.ts';
import { REPRODUCTION_MANIFEST } from '../../agents/io/reproduction-prompt.ts';

const COMMAND_CHARS_MAX = 4096;
const TEXT_CHARS_MAX = 400;
/** The list is stored with each of a task's attempts. */
const REQUIREMENTS_CHARS_MAX = 12_000;

export interface Manifest extends Pick<work.Reproduction, 'command' | 'expect' | 'requirements'> {
  /** Why there is nothing to reproduce, or null. */
  readonly nothing: string | null;
}

export const NO_MANIFEST: Manifest = { command: null, expect: null, nothing: null };

/** Returns the manifest, or what is wrong with it. */
export function parseManifest(content: Buffer | null): Manifest | string {
  if (content === null) return NO_MANIFEST;

  let parsed: Partial<Record<keyof Manifest, unknown>> | null;
  try {
    parsed = JSON.parse(decodeText(content, REPRODUCTION_MANIFEST)) as typeof parsed;
  } catch (error) {
    return error instanceof EncodingError
      ? error.message
      : `${REPRODUCTION_MANIFEST} is not valid JSON`;
  }

  const {
    command = null,
    expect = null,
    nothing = null,
    requirements: listed = null,
  } = parsed ?? {};
  if (
    !isTextOrNull(command, COMMAND_CHARS_MAX) ||
    !isTextOrNull(expect) ||
    !isTextOrNull(nothing)
  ) {
    return `in ${REPRODUCTION_MANIFEST}, "command" must be text of at most ${COMMAND_CHARS_MAX} characters, and "expect" and "nothing" of at most ${TEXT_CHARS_MAX}`;
  }
  const requirements = parseRequirements(listed ?? []);
  if (typeof requirements === 'string') return `in ${REPRODUCTION_MANIFEST}, ${requirements}`;

  return {
    command: command?.trim() || null,
    expect: expect?.trim() || null,
    nothing: nothing?.trim() || null,
    ...(requirements.length === 0 ? {} : { requirements }),
  };
}

function parseRequirements(listed: unknown): work.Requirement[] | string {
  if (!Array.isArray(listed)) return '"requirements" must be a list';

  const requirements: work.Requirement[] = [];
  for (const [index, item] of (
    listed as (Partial<Record<keyof work.Requirement, unknown>> | null)[]
  ).entries()) {
    const tests = item?.tests ?? [];
    const name = `requirement ${index + 1}`;
    if (!isFilled(item?.text)) {
      return `${name} needs a "text" of at most ${TEXT_CHARS_MAX} characters`;
    }
    if (!Array.isArray(tests) || !tests.every(isFilled)) {
      return `the "tests" of ${name} must be a list of test names`;
    }
    if (tests.length > 0) {
      requirements.push({ text: item.text, tests });
    } else if (isFilled(item.untestable)) {
      requirements.push({ text: item.text, tests: [], untestable: item.untestable });
    } else {
      return `${name} needs "tests", or else "untestable" with the reason in at most ${TEXT_CHARS_MAX} characters`;
    }
  }

  return JSON.stringify(requirements).length > REQUIREMENTS_CHARS_MAX
    ? `"requirements" has more than ${REQUIREMENTS_CHARS_MAX} characters: shorten the texts, or name a group of tests instead of each`
    : requirements;
}

function isTextOrNull(value: unknown, max = TEXT_CHARS_MAX): value is string | null {
  return (
    value === null ||
    (typeof value === 'string' &&
      value.length <= max &&
      value.isWellFormed() &&
      !value.includes('\0'))
  );
}

function isFilled(value: unknown): value is string {
  return isTextOrNull(value) && (value?.trim() ?? '') !== '';
}
