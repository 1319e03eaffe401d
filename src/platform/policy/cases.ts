/**
 * Parses the test cases of a policy set. A case is a request (a message or an effect) and the
 * verdict expected from the policy gate. Errors name the file, the case and the field.
 */
import type { Action } from '../../core/ports/index.ts';

const CASES_MAX = 10_000; // per policy set

export interface PolicyCase {
  readonly file: string;
  readonly name: string;
  readonly action: Action;
  /**
   * `trim` allows the request with values reduced to a limit, and `ask` holds it for a person's
   * approval.
   */
  readonly expect: 'allow' | 'deny' | 'trim' | 'ask';
  /** The expected reason code of the decision, or null to accept any. */
  readonly reason: string | null;
}

export type ReadCases =
  | { readonly ok: true; readonly cases: readonly PolicyCase[] }
  | { readonly ok: false; readonly problems: readonly string[] };

/** Parses the cases in these JSON files. `now` is the time of a case that has no `at`. */
export function readCases(
  files: readonly { readonly file: string; readonly json: unknown }[],
  now: number,
): ReadCases {
  const problems: string[] = [];
  const cases = files.flatMap(({ file, json }) =>
    (Array.isArray(json) ? (json as unknown[]) : [json]).flatMap((each, i) => {
      const read = readCase(file, i, each, now);
      if (typeof read !== 'string') return [read];
      problems.push(`${file}: case ${i + 1}: ${read}`);
      return [];
    }),
  );
  if (cases.length > CASES_MAX) problems.push(`${cases.length} cases, at most ${CASES_MAX}`);
  return problems.length > 0 ? { ok: false, problems } : { ok: true, cases };
}

const FIELDS = new Set([
  'name',
  'kind',
  'type',
  'principal',
  'resource',
  'input',
  'at',
  'retried',
  'expect',
  'reason',
]);

/** Returns the parsed case, or a string that says what is wrong with it. */
function readCase(file: string, index: number, json: unknown, now: number): PolicyCase | string {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) {
    return 'a test case must be an object';
  }

  const {
    name,
    kind = 'message',
    type,
    principal,
    resource,
    input = {},
    at,
    retried,
    expect = 'allow',
    reason,
  } = json as Readonly<Record<string, unknown>>;

  const unknown = Object.keys(json).find((each) => !FIELDS.has(each));
  if (unknown !== undefined) {
    return `unknown field "${unknown}"; the fields are ${[...FIELDS].join(', ')}`;
  }
  if (kind !== 'message' && kind !== 'effect') return 'kind must be message or effect';
  if (typeof type !== 'string') return 'type must name a contract or an activity';
  if (typeof principal !== 'string' || typeof resource !== 'string') {
    return 'principal and resource must be strings';
  }
  if (expect !== 'allow' && expect !== 'deny' && expect !== 'trim' && expect !== 'ask') {
    return 'expect must be allow, deny, trim or ask';
  }
  const when = at === undefined ? now : typeof at === 'string' ? Date.parse(at) : Number.NaN;
  if (!Number.isFinite(when)) return 'at must be a time such as 2026-11-20T12:00:00Z';

  const action: Action = {
    kind,
    id: `${file}/${index + 1}`,
    name: type,
    principal,
    resource,
    input,
    approvals: [],
    at: when,
    retried: retried === true,
  };
  return {
    file,
    name: typeof name === 'string' ? name : `case ${index + 1}`,
    action,
    expect,
    reason: typeof reason === 'string' ? reason : null,
  };
}
