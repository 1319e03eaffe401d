/**
 * Decides whether GitLab starts a job for a merge request or a pushed branch, by its `rules`,
 * `only` and `except`.
 */
import { table, type Table } from '../../../../workspace/io/environment/install/files.ts';
import { mayHold, UNKNOWN } from './expressions.ts';
import { asList, asText, asTexts, type Variables } from './translation.ts';

const COMMON = {
  CI_DEFAULT_BRANCH: 'main',
  CI_COMMIT_TAG: '',
  CI_COMMIT_MESSAGE: 'Change',
  CI_COMMIT_TITLE: 'Change',
};
const onBranch = (branch: string): Variables => ({
  ...COMMON,
  CI_PIPELINE_SOURCE: 'push',
  CI_COMMIT_BRANCH: branch,
  CI_COMMIT_REF_NAME: branch,
  CI_MERGE_REQUEST_ID: '',
  CI_MERGE_REQUEST_IID: '',
  CI_OPEN_MERGE_REQUESTS: '',
});
const MERGE_REQUEST: Variables = {
  ...COMMON,
  CI_PIPELINE_SOURCE: 'merge_request_event',
  CI_COMMIT_BRANCH: '',
  CI_COMMIT_REF_NAME: 'change',
  CI_MERGE_REQUEST_ID: '1',
  CI_MERGE_REQUEST_IID: '1',
  CI_MERGE_REQUEST_LABELS: '',
};
const PIPELINES = [MERGE_REQUEST, onBranch('change'), onBranch('main'), onBranch('master')];

const OPERAND = String.raw`\$\{?\w+\}?|"[^"]*"|'[^']*'|/(?:\\.|[^/])*/[a-z]*|null`;
const COMPARISON = new RegExp(String.raw`(${OPERAND})(?:\s*([=!][=~])\s*(${OPERAND}))?`, 'g');

/**
 * Returns the job with the keys of the rule that starts it, or null if no such pipeline starts it
 * by itself.
 */
export function startedJob(job: Table, variables: Variables): Table | null {
  for (const pipeline of PIPELINES) {
    const env = { ...variables, ...pipeline };
    if (job.only !== undefined && !isListed(job.only, env, true)) continue;
    if (job.except !== undefined && isListed(job.except, env, false)) continue;

    // A rule that may or may not hold counts if it starts the job.
    const rules = asList(job.rules ?? {}).map(table);
    const isStart = (rule: Table): boolean =>
      !/never|manual|on_failure/.test(asText(rule.when ?? job.when) ?? '');
    const rule = rules.find((each) =>
      isStart(each) ? mayMatch(each.if, env) : mustMatch(each, env),
    );
    if (rule !== undefined && isStart(rule)) {
      return { ...job, ...rule, variables: { ...table(job.variables), ...table(rule.variables) } };
    }
  }
  return null;
}

function mustMatch({ if: condition, changes, exists }: Table, env: Variables): boolean {
  return (
    (changes ?? exists) === undefined &&
    (condition === undefined || !mayMatch(condition, env, true))
  );
}

/** With `isNegated`, whether the condition may be false. */
function mayMatch(condition: unknown, env: Variables, isNegated = false): boolean {
  if (condition === undefined) return true;
  const plain = (asText(condition) ?? '').replaceAll(
    COMPARISON,
    (_, left: string, operator?: string, right?: string) =>
      compare(valueOf(left, env), operator, valueOf(right ?? 'null', env)),
  );
  return mayHold(isNegated ? `!(${plain})` : plain, { unknown: UNKNOWN });
}

/** GitLab's own variables that `env` lacks are unknown. Any other is a secret, and unset. */
function valueOf(operand: string, env: Variables): string {
  const [, name] = /^\$\{?(\w+)/.exec(operand) ?? [];
  if (name !== undefined) return env[name] ?? (/^(?:CI|GITLAB)_/.test(name) ? UNKNOWN : '');
  return operand === 'null' ? '' : operand.replace(/^(["'])(.*)\1$/s, '$2');
}

function compare(left: string, operator: string | undefined, right: string): string {
  if (left === UNKNOWN || right === UNKNOWN) return 'unknown';
  if (operator === undefined) return String(left !== '');
  const isMatch = operator.endsWith('~') ? matchesPattern(left, right) : left === right;
  return isMatch === null ? 'unknown' : String(isMatch === operator.startsWith('='));
}

/**
 * Returns null for a pattern with a repeated group, which could take exponential time, or that
 * JavaScript does not accept.
 */
function matchesPattern(text: string, pattern: string): boolean | null {
  const [, source = '(', flags = ''] = /^\/(.*)\/([a-z]*)$/s.exec(pattern) ?? [];
  try {
    return /\)[*+{]/.test(source) ? null : new RegExp(source, flags).test(text);
  } catch {
    return null;
  }
}

/**
 * Whether the pipeline meets the terms of `only` or `except`. `ifUnknown` is the answer for a term
 * that cannot be decided.
 */
function isListed(terms: unknown, env: Variables, ifUnknown: boolean): boolean {
  const { refs = terms, variables } = table(terms);
  const kinds =
    env.CI_COMMIT_BRANCH === '' ? ['merge_requests'] : ['branches', 'pushes', env.CI_COMMIT_BRANCH];
  const byRef = asTexts(refs).map((ref) => {
    const name = ref.replace(/@[^@]*$/, '');
    return name.startsWith('/')
      ? (matchesPattern(env.CI_COMMIT_REF_NAME!, name) ?? ifUnknown)
      : kinds.includes(name);
  });
  const byVariable = asTexts(variables).map((condition) =>
    ifUnknown ? mayMatch(condition, env) : !mayMatch(condition, env, true),
  );
  const groups = [byRef, byVariable]
    .filter((group) => group.length > 0)
    .map((group) => group.includes(true));
  return ifUnknown ? !groups.includes(false) : groups.includes(true);
}
