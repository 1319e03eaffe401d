/**
 * Parses the output of goal programs: a probe's JSON lines and a judge's answer. The programs may
 * be third-party, so every field is validated and size-limited. Invalid output is reported with a
 * reason rather than repaired.
 */
import { parseJsonObject } from '../../../../core/kernel/parse-json.ts';
import { isRecord } from '../../../../core/kernel/copy.ts';
import { work } from '../../contracts/index.ts';

const TITLE_MAX = 500;
const DETAIL_MAX = 4096;
const ITEM_MAX = 300;
const ITEMS_MAX = 500;
const REFUSED_MAX = 20; // the first few reasons are enough to reject a change
const ANSWER_BYTES_MAX = 4 * 1024 * 1024;

export type ParsedProbeLine =
  | { readonly kind: 'finding'; readonly finding: work.Finding }
  | { readonly kind: 'task'; readonly task: work.TaskSpec }
  | { readonly kind: 'measure'; readonly measure: work.Measure }
  | { readonly kind: 'note'; readonly note: string }
  /** Progress for display. It is not stored. */
  | { readonly kind: 'progress'; readonly done: number; readonly of: number }
  | { readonly kind: 'bad'; readonly why: string };

/** Parses one line of a probe's output. Returns null for an empty line. */
export function readProbeLine(text: string, goal: string): ParsedProbeLine | null {
  if (text.trim() === '') return null;
  const line = parseJsonObject(text);
  if (line === null) return { kind: 'bad', why: `not a JSON object: ${text.slice(0, 100)}` };
  if (typeof line.note === 'string') return { kind: 'note', note: line.note.slice(0, DETAIL_MAX) };
  if (isRecord(line.progress)) {
    const { done, of } = line.progress;
    const isCount = (value: unknown): value is number =>
      Number.isSafeInteger(value) && (value as number) >= 0;
    return isCount(done) && isCount(of)
      ? { kind: 'progress', done, of }
      : { kind: 'bad', why: 'a progress line without `done` and `of`' };
  }
  if (isRecord(line.finding)) return parseFinding(line.finding);
  if (isRecord(line.measure)) return parseMeasure(line.measure);
  if (isRecord(line.task)) return parseTask(line.task, goal);
  return { kind: 'bad', why: `neither finding, task, measure nor note: ${text.slice(0, 100)}` };
}

function parseFinding(value: Record<string, unknown>): ParsedProbeLine {
  const { kind, title, detail = '', path = null, line = null, show } = value;
  if (typeof kind !== 'string' || !/^[a-z][a-z-]{0,39}$/.test(kind)) {
    return { kind: 'bad', why: 'a finding whose kind is not a lower-case word' };
  }
  if (typeof title !== 'string' || title === '' || typeof show !== 'string' || show === '') {
    return {
      kind: 'bad',
      why: `a finding of kind ${kind} without title or without the command that shows it`,
    };
  }
  return {
    kind: 'finding',
    finding: {
      kind,
      title: oneLine(title).slice(0, TITLE_MAX),
      detail: typeof detail === 'string' ? detail.slice(0, DETAIL_MAX) : '',
      path: typeof path === 'string' ? path.slice(0, 1024) : null,
      line: Number.isSafeInteger(line) && (line as number) > 0 ? (line as number) : null,
      show: oneLine(show).slice(0, DETAIL_MAX),
    },
  };
}

function parseMeasure(value: Record<string, unknown>): ParsedProbeLine {
  const { name, value: number, unit = '', text } = value;
  if (typeof name !== 'string' || !/^[a-z][a-z-]{0,59}$/.test(name)) {
    return { kind: 'bad', why: 'a measure without a name' };
  }
  if (
    typeof number !== 'number' ||
    !Number.isSafeInteger(Math.round(number)) ||
    typeof text !== 'string'
  ) {
    return { kind: 'bad', why: `the measure ${name} has no number or no text` };
  }
  const unitText = typeof unit === 'string' ? unit.slice(0, 20) : '';
  return {
    kind: 'measure',
    measure: {
      name,
      value: Math.round(number),
      unit: unitText,
      text: oneLine(text).slice(0, TITLE_MAX),
    },
  };
}

function parseTask(value: Record<string, unknown>, goal: string): ParsedProbeLine {
  const title = typeof value.title === 'string' ? oneLine(value.title).slice(0, TITLE_MAX) : '';
  const spec = {
    needs: [],
    claims: [],
    checks: [],
    agent: null,
    estimate: 0,
    ...work.WITHOUT_GOAL,
    text: title,
    ...value,
    title,
    // A probe cannot mark its task as user-written, or assign it to another goal.
    given: false,
    goal,
  };
  if (work.TaskFound.check(spec)) return { kind: 'task', task: spec };
  return { kind: 'bad', why: `an invalid task: ${work.TaskFound.explain(spec)[0] ?? title}` };
}

/**
 * Parses a judge's answer: the ids of the findings that the change fixed (`closed`), and the
 * reasons to reject it (`refused`). `more` counts the ids beyond `ITEMS_MAX`. Returns null if the
 * output is not a valid answer.
 */
export function readJudgeAnswer(
  output: string,
): (work.JudgeAnswer & { readonly more: number }) | null {
  if (output.length > ANSWER_BYTES_MAX) return null;
  const answer = parseJsonObject(output);
  if (answer === null || !Array.isArray(answer.closed) || !Array.isArray(answer.refused)) {
    return null;
  }
  const closed = [
    ...new Set(
      answer.closed
        .filter((item) => typeof item === 'string')
        .map((item) => item.slice(0, ITEM_MAX)),
    ),
  ];
  const refused = answer.refused
    .filter(isRecord)
    .slice(0, REFUSED_MAX)
    .map(({ rule, detail }) => ({
      rule: String(rule).slice(0, 60),
      detail: String(detail).slice(0, DETAIL_MAX),
    }));
  // An unreadable rejection must not count as approval.
  if (refused.length === 0 && answer.refused.length > 0) return null;
  return {
    closed: closed.toSorted().slice(0, ITEMS_MAX),
    more: Math.max(0, closed.length - ITEMS_MAX),
    refused,
  };
}

function oneLine(text: string): string {
  return text.replaceAll(/\s*\n\s*/g, ' ').trim();
}
