/**
 * Validates the fields of a `Draft` (a task as it was read from a task list) and builds its
 * `TaskSpec`. Nothing here throws: `diagnostics` collects the errors (`problem`) and the warnings
 * (`note`), each with its line in the task list.
 */
import { work } from '../../contracts/index.ts';
import { REVIEW_KINDS, type ReviewKind } from '../../contracts/run-options.ts';
import { compileGlob } from '../../../../core/structures/index.ts';
import { splitAtCommas, unquote } from './attributes.ts';
import { checkFromTop, claimFromTop } from './directory.ts';
import {
  clip,
  type Diagnostics,
  type Draft,
  type Key,
  TEXT_MAX,
  withoutControls,
} from './draft.ts';
import { suggestion } from './spelling.ts';

const TITLE_MAX = 500;
const NAME_MAX = 200;
const CAPABILITY = /^[a-z0-9][a-z0-9+#._/-]*$/;
const ESTIMATE_MAX = 30 * 86_400_000; // 30 days, in milliseconds
/** The maximum number of entries and the maximum length of each, matching the TaskSpec schema. */
const LIST_BOUNDS = {
  needs: [256, 200],
  claims: [256, 1024],
  checks: [32, 4096],
  allow: [32, 200],
  capabilities: [64, 64],
} as const;

/**
 * The values that the caller has already worked out for the task: its id, the ids of its
 * dependencies, and its working directory.
 */
interface Resolved {
  readonly id: string;
  readonly needs: string[];
  readonly directory: string;
  /** The directory that the task's claims (the paths that it may change) are relative to. */
  readonly claimsFrom: string;
}

/**
 * Builds the specification of one task. Its claims and checks are rewritten to work from the top of
 * the repository.
 */
export function buildTaskSpec(
  draft: Draft,
  resolved: Resolved,
  diagnostics: Diagnostics,
): work.TaskSpec {
  draft.taskId = resolved.id;
  return diagnostics.collect(draft.problems, () => readFields(draft, resolved, diagnostics));
}

function readFields(
  draft: Draft,
  { id, needs, directory, claimsFrom }: Resolved,
  diagnostics: Diagnostics,
): work.TaskSpec {
  const { line, fields } = draft;
  const name = `task \`${id}\``;
  const title = readTextField(fields.title, 'title', line, diagnostics).replace(/\s+/g, ' ').trim();
  const ownText = readTextField(fields.text, 'text', line, diagnostics);
  if (title === '') {
    diagnostics.problem(line, `${name} has no title`, 'describe the task in `title`');
  }

  // A title that is too long is shortened below, so its full version goes at the start of the text.
  const overlongTitle = title.length > TITLE_MAX ? title : '';
  const text = withContext(ownText, overlongTitle, draft, diagnostics);
  if (text.length > TEXT_MAX) {
    diagnostics.problem(
      line,
      `${name} has ${text.length} characters of text`,
      `keep it below ${TEXT_MAX}, or point to a file`,
    );
  }

  const claims = readClaims(fields.claims, claimsFrom, line, diagnostics);
  if (fields.given !== undefined && typeof fields.given !== 'boolean') {
    diagnostics.problem(line, `\`given\` of ${name} is neither true nor false`, 'leave it out');
  }
  const checks = readListField(fields.checks, 'checks', line, diagnostics).map((command) =>
    checkFromTop(command, directory),
  );
  const allow = readAllowField(fields.allow, line, diagnostics);
  const capabilities = readCapabilities(fields.capabilities, line, diagnostics);

  const spec: work.TaskSpec = {
    id,
    title: overlongTitle === '' ? title : `${title.slice(0, TITLE_MAX - 3)}...`,
    text,
    needs,
    claims,
    // For a task with a directory, `checkFromTop` has put a `cd` before each command. That counts
    // towards the length limit, so the commands are validated again.
    checks: directory === '' ? checks : readListField(checks, 'checks', line, diagnostics),
    agent: readNameField(fields.agent, 'agent', line, diagnostics),
    estimate: readEstimate(fields.estimate, line, diagnostics),
    // Only tasks with `given: true` determine the run's exit code. A task list sets it to false for
    // an optional task.
    given: fields.given !== false,
    ...work.WITHOUT_GOAL,
    // The check that the task must improve. Task lists call this field `repairs`.
    mends: readNameField(fields.repairs, 'repairs', line, diagnostics),
  };
  if (allow.length > 0) spec.allow = allow;
  if (capabilities.length > 0) spec.capabilities = capabilities;
  if (directory !== '') spec.directory = directory;
  if (draft.plan !== undefined) spec.plan = withoutControls(draft.plan);
  return spec;
}

/**
 * Adds a draft's context to its text, if both fit. The context is the headings and the introduction
 * that stand above the task in the task list.
 */
function withContext(
  text: string,
  overlongTitle: string,
  draft: Draft,
  diagnostics: Diagnostics,
): string {
  let context = withoutControls(draft.context);
  if (context !== '' && overlongTitle.length + context.length + text.length + 4 > TEXT_MAX) {
    diagnostics.note(
      draft.line,
      'its text is too long to add the headings and introduction above it',
    );
    context = '';
  }

  // The first `lead` characters of the text are the rest of the title's paragraph, so the context
  // is inserted after them.
  const lead = context === '' ? 0 : (draft.leadLength ?? 0);
  const rest = lead === 0 ? text : text.slice(lead).replace(/^\n+/, '');
  return [overlongTitle, text.slice(0, lead), context, rest]
    .filter((part) => part !== '')
    .join('\n\n');
}

function readClaims(
  value: unknown,
  claimsFrom: string,
  line: number,
  diagnostics: Diagnostics,
): string[] {
  const claims = readListField(value, 'claims', line, diagnostics).map((claim) =>
    claimFromTop(claim, claimsFrom),
  );
  for (const claim of claims) {
    const glob = compileGlob(claim);
    const todo = `write paths relative to ${claimsFrom || 'the repository root'}, such as src/parser/**`;
    if (!glob.ok) {
      diagnostics.problem(line, `the claim \`${clip(claim)}\` ${glob.why}`, todo);
    } else if (/[*/]\S*\s+\S*[*/]|;/.test(claim)) {
      diagnostics.note(line, `\`${clip(claim)}\` is one claim; separate several with commas`);
    }
  }
  return claims;
}

/** Reads a single value or a list. Except for `checks`, a string is also split at commas. */
export function readListField(
  value: unknown,
  key: keyof typeof LIST_BOUNDS,
  line: number,
  diagnostics: Diagnostics,
): string[] {
  if (value === undefined || value === null) return [];
  const [countMax, lengthMax] = LIST_BOUNDS[key];
  let raw: unknown[] = [value];
  if (Array.isArray(value)) raw = value;
  else if (typeof value === 'string' && key !== 'checks') raw = splitAtCommas(value);
  if (raw.length > countMax) {
    diagnostics.problem(
      line,
      `\`${key}\` has ${raw.length} entries, at most ${countMax}`,
      'split the task',
    );
    return [];
  }

  const found: string[] = [];
  for (const item of raw) {
    const entry = typeof item === 'number' ? String(item) : item;
    if (typeof entry !== 'string') {
      diagnostics.problem(
        line,
        `\`${key}\` has an entry that is not a string`,
        'write a list of strings',
      );
    } else if (entry.length > lengthMax) {
      diagnostics.problem(
        line,
        `an entry of \`${key}\` has ${entry.length} characters, at most ${lengthMax}`,
        'shorten it',
      );
    } else {
      found.push(unquote(withoutControls(entry).replaceAll('\u00a0', ' ')));
    }
  }
  return found.filter((entry) => entry !== '');
}

function readTextField(value: unknown, key: Key, line: number, diagnostics: Diagnostics): string {
  if (value === undefined || value === null) return '';
  if (typeof value === 'string') return withoutControls(value);
  if (typeof value === 'number' || typeof value === 'boolean') return String(value);
  const found = Array.isArray(value) ? 'a list' : 'not text';
  diagnostics.problem(line, `\`${key}\` is ${found}`, 'write a string');
  return '';
}

function readNameField(
  value: unknown,
  key: 'agent' | 'repairs',
  line: number,
  diagnostics: Diagnostics,
): string | null {
  const name = unquote(readTextField(value, key, line, diagnostics));
  if (name.length > NAME_MAX) {
    const named = key === 'agent' ? 'an agent' : 'a check';
    const remedy = `use the name of ${named} of this run`;
    diagnostics.problem(
      line,
      `\`${key}\` has ${name.length} characters, at most ${NAME_MAX}`,
      remedy,
    );
  }
  return name === '' ? null : name;
}

/** Reads `allow`, the kinds of change that may land without review. */
function readAllowField(value: unknown, line: number, diagnostics: Diagnostics): ReviewKind[] {
  const kinds = new Set<ReviewKind>();
  for (const word of readListField(value, 'allow', line, diagnostics)) {
    const kind = REVIEW_KINDS.find((known) => known === word.toLowerCase());
    if (kind !== undefined) {
      kinds.add(kind);
    } else {
      diagnostics.problem(
        line,
        `unknown \`allow\` kind \`${clip(word)}\``,
        suggestion(word, REVIEW_KINDS, 'kinds'),
      );
    }
  }
  return [...kinds];
}

function readCapabilities(value: unknown, line: number, diagnostics: Diagnostics): string[] {
  const words = readListField(value, 'capabilities', line, diagnostics);
  const names = [...new Set(words.map((word) => word.toLowerCase()))];
  for (const name of names) {
    if (CAPABILITY.test(name)) continue;
    diagnostics.problem(
      line,
      `\`${clip(name)}\` is not a valid capability`,
      'write labels such as typescript or c++, with commas between',
    );
  }
  return names;
}

const unitMs: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  min: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/** Reads an estimate in milliseconds. A numeric value in YAML or JSON is taken as milliseconds. */
function readEstimate(value: unknown, line: number, diagnostics: Diagnostics): number {
  if (value === undefined || value === null || value === '') return 0;
  const total = typeof value === 'number' ? value : parseDuration(value);
  if (Number.isSafeInteger(total) && total >= 0 && total <= ESTIMATE_MAX) return total;
  diagnostics.problem(
    line,
    `\`${clip(JSON.stringify(value) ?? 'nothing')}\` is not a valid estimate`,
    'write a duration such as 90s, 5m or 1h30m, at most 30d',
  );
  return 0;
}

/** Parses a duration such as `90s`, `5m` or `1h30m` into milliseconds, or returns NaN. */
function parseDuration(value: unknown): number {
  if (typeof value !== 'string') return Number.NaN;
  const text = value.toLowerCase().replace(/\s+/g, '');
  if (!/^(\d{1,9}(ms|s|min|m|h|d)){1,5}$/.test(text)) return Number.NaN;

  let total = 0;
  for (const [, count, unit = ''] of text.matchAll(/(\d+)(ms|s|min|m|h|d)/g)) {
    total += Number(count) * unitMs[unit]!;
  }
  return total;
}
