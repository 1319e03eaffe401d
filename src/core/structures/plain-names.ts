/**
 * The words that people read for names that are stored or returned as JSON. Stored names never
 * change, so they are translated when they are shown. This file imports nothing, because the
 * console's page loads it too.
 */

const RULE_NAMES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    'green-turned-red': 'check failed',
    'test-failed': 'test failed',
    'test-disappeared': 'test disappeared',
    'test-skipped': 'test skipped',
    'finding-added': 'new finding',
    'outside-claim': 'file outside the task',
    'lock-file': 'lock file changed',
    'ci-file': 'CI file changed',
    'suppression-added': 'suppression added',
    'skip-added': 'skip added',
    'conflict-markers': 'conflict markers',
    'empty-change': 'nothing changed',
    'too-large': 'too large',
    'unsafe-path': 'unsafe path',
    'task-check-failed': "task's check failed",
    'check-could-not-run': 'check could not run',
    'not-mended': 'check not fixed',
    'not-reproduced': 'not reproduced',
    'refused-by-judge': 'goal not met',
    'affected-test-failed': 'affected test failed',
    'repository-touched': 'repository modified',
    secret: 'contains a secret',
    'rejected-in-review': 'rejected in review',
    'work-lost': 'work lost',
    'regeneration-failed': 'regeneration failed',
    'upgrade-failed': 'database upgrade failed',
    forbidden: 'forbidden by policy',
  }),
);

/** The rule that a rejected change broke. An unknown rule is returned as it is. */
export function ruleName(rule: string): string {
  return RULE_NAMES.get(rule) ?? rule;
}

export function violationText({
  rule,
  detail,
}: {
  readonly rule: string;
  readonly detail: string;
}): string {
  return `${ruleName(rule)}: ${detail}`;
}

/** The stored `detail` of a task. After a rejection, it starts with a rule. */
export function taskDetailText(detail: string): string {
  return detail.replace(/^[a-z]+(?:-[a-z]+)+(?=: )/, ruleName);
}

/**
 * The name that the user gave to `defineContract`. A full name outside the domain `app` is returned
 * as it is.
 */
export function contractName(type: string): string {
  const [, name, version] = /^app\.(?:event|intent)\.([^.]+)\.v(\d+)$/.exec(type) ?? [];
  return name === undefined ? type : version === '1' ? name : `${name}.v${version}`;
}

/**
 * A handler's step, call or wait. The stored name of a tool's authorization ends in a hash that
 * tells parallel calls apart.
 */
export function operationName(name: string): string {
  return name.replace(
    /^(?:call )?authorize (.+) (?:[0-9a-f]{8}|#[0-9a-f]{16}(?: \[call [\w-]+\])?)$/s,
    'permission to use $1',
  );
}

/**
 * Converts the stored name of a ledger or a halt scope to the name that people see, such as
 * `host/flow/shop` to `fleet/shop`. Records and JSON documents keep the stored name.
 */
export function displayName(stored: string): string {
  if (stored === 'global') return 'everything';
  return stored
    .replace(/^host\/flow\//, 'fleet/')
    .replace(/^host\/memory\/fleet-([a-z\d-]+)$/, 'fleet/$1/memory')
    .replace(/^host\/fleet\/fleet-([a-z\d-]+)$/, 'fleet/$1/shard');
}

/**
 * The agent of a message. Tool calls and outputs wait for approval at built-in agents, which are
 * named for what they hold.
 */
export function agentName(agent: string): string {
  return agent === 'skein-tool' ? 'tool call' : agent === 'skein-output' ? 'output' : agent;
}

/**
 * The reason for an approval, without the number by which a chat matches the request to its tool
 * call.
 */
export function approvalReason(reason: string): string {
  return reason.replaceAll(/ \[call \d+(?:-[^\s\]]+)?\]/g, '');
}

/**
 * Translates the ledger names in a sentence that Skein wrote. A part of a file's path is not one.
 */
export function withDisplayNames(text: string): string {
  return text.replaceAll(
    /(?<![\w./-])host\/(?:flow\/|(?:memory|fleet)\/fleet-)[\w-]+/g,
    displayName,
  );
}

/** The description of a ledger entry or a journal record, with all of the above translated. */
export function recordText(text: string): string {
  return approvalReason(withDisplayNames(text)).replaceAll(
    /(?<![\w-])skein-(?:tool|output)(?![\w-])/g,
    agentName,
  );
}

interface Failure {
  readonly reason: string;
  readonly detail: string;
  /** The contract of the message that failed. */
  readonly type: string;
  /** What the handler threw last, which may have been in an earlier attempt. */
  readonly error?: { readonly name: string; readonly message: string } | undefined;
}

/**
 * Why a message failed: `thrown`, `invalid-result`, or else the stored `reason`. That reason is
 * `unavailable` for both of the former, and also for a crash.
 */
export function failureKind({ reason, detail, type, error }: Failure): string {
  if (reason !== 'unavailable') return reason;
  if (detail.startsWith(`the result of ${type} `)) return 'invalid-result';
  return error !== undefined && detail.includes(error.message.slice(0, 80)) ? 'thrown' : reason;
}

const FAILURE_NAMES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    'invalid-result': 'invalid result',
    invalid: 'invalid data',
    unavailable: 'failed',
    'not-for-me': 'wrong receiver',
    'stale-fence': 'outdated',
  }),
);

/** `failureKind` in words, such as `threw TypeError` or `timed out`. */
export function failureName(failure: Failure): string {
  const kind = failureKind(failure);
  return kind === 'thrown'
    ? `threw ${failure.error!.name}`
    : (FAILURE_NAMES.get(kind) ?? kind.replaceAll('-', ' '));
}

/**
 * A summary's `exit.why` for people. The JSON keeps its released phrases, in which "landed" means
 * the run's own branch.
 */
export function exitText(why: string): string {
  return why
    .replace(/^(all (?:remaining )?tasks) landed/, '$1 are finished')
    .replace(/^(\d+ tasks? \w+ found, \d+) landed/, '$1 done');
}

/** The `detail` of an unfinished task that a resumed run has left alone. */
export const DISMISSED = 'it was dismissed; a reply brings it back';
