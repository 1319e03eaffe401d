/**
 * `skein policy`: checks, tests, activates and explains Cedar authorization policies, and grants
 * capabilities. The source policies are in the repository's `policy` folder. The active policy is
 * stored in `.skein/policy`, and changing it needs the signatures of two reviewers.
 *
 * - A *capability* here is a signed, expiring grant of certain actions on certain resources.
 * - A *guardrail pack* is a named set of rules. Its owner must review it regularly.
 * - A *case* is a test: a request with its expected decision.
 */
import { dirname, join, resolve } from 'node:path';
import { plural } from '../../../core/kernel/plural.ts';
import { EncodingError } from '../../../core/kernel/decode-text.ts';
import { readText } from '../../shared/text-file.ts';
import type { StoredPolicy } from '../../../operations/index.ts';
import { findProjectRoot } from '../../../platform/home-location.ts';
import type {
  ActivationReport,
  CapabilityFile,
  PolicyExplanation,
  Outcome,
  PolicyCase,
  Problem,
} from '../../../platform/index.ts';
import { NewerPolicyFormatError } from '../../../platform/policy/state.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { isHomeNamed } from '../../shared/home.ts';
import { hint } from '../../shared/nearest.ts';
import { iso } from '../../shared/iso-time.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, type Style } from '../../shared/terminal.ts';
import { operate } from '../deployment.ts';

const SUBCOMMANDS = [
  'check',
  'test',
  'shadow',
  'activate',
  'rollback',
  'explain',
  'grant',
  'accept',
];

/**
 * `folder` has the source policies. Two fields are inherited: `files` locates the active policy,
 * and `share()` uploads changes to the cluster, if there is one.
 */
interface PolicyContext extends StoredPolicy {
  readonly folder: string;
  readonly json: boolean;
  readonly flags: Parsed;
  readonly surface: Surface;
}

/** Loaded on demand, because no other command needs the Cedar engine. */
const loadPlatform = (): Promise<typeof import('../../../platform/index.ts')> =>
  import('../../../platform/index.ts');

export async function policyCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const [subcommand = 'check', argument] = flags.words;
  if (!SUBCOMMANDS.includes(subcommand)) {
    const what = `unknown policy command "${subcommand}"${hint(subcommand, SUBCOMMANDS)}`;
    throw new ProblemError({ kind: 'usage', what, next: 'skein policy --help' });
  }
  // Some subcommands use the local state directory even in a cluster:
  // - `check` and `test` need no stored state.
  // - `shadow` reads recorded decisions, which stay on the node that made them. So does `explain`
  //   for an effect or a message.
  const isLocal =
    ['check', 'test', 'shadow'].includes(subcommand) ||
    (subcommand === 'explain' && /^(?:effect|message)\//.test(argument ?? ''));
  // These subcommands work even if the state directory does not exist yet.
  const create = ['check', 'test', 'activate'].includes(subcommand);
  try {
    return await operate(
      flags,
      surface,
      { reach: isLocal ? 'directory' : 'database', subject: null, create },
      async (deployment) => {
        const { home } = deployment;
        const clusterProject =
          home !== null && isHomeNamed(flags, surface)
            ? dirname(home)
            : findProjectRoot(surface.cwd);
        const project =
          deployment.kind === 'directory' ? (await deployment.runs()).repository : clusterProject;
        const folder = resolve(
          surface.cwd,
          subcommand === 'explain' || argument === undefined ? join(project, 'policy') : argument,
        );
        return deployment.withPolicy(
          (stored) => run({ ...stored, folder, json, flags, surface }, subcommand, argument),
          create,
        );
      },
    );
  } catch (error) {
    if (!(error instanceof NewerPolicyFormatError)) throw error;
    throw new ProblemError({ kind: 'policy', what: error.message, next: 'upgrade Skein' });
  }
}

function run(
  context: PolicyContext,
  subcommand: string,
  argument: string | undefined,
): Promise<ExitCode> {
  if (subcommand === 'check') return check(context);
  if (subcommand === 'test') return test(context);
  if (subcommand === 'shadow') return shadow(context);
  if (subcommand === 'explain') return explain(context, argument);
  if (subcommand === 'grant' || subcommand === 'accept') {
    return grantOrAccept(context, subcommand, argument);
  }
  return activateOrRollBack(context, subcommand);
}

const shortHash = (hash: string): string => hash.slice(0, 12);

async function check({ folder, json, surface }: PolicyContext): Promise<ExitCode> {
  const { loadPolicy } = await loadPlatform();
  const { set, cases, notes } = unwrap(await loadPolicy(folder, surface.now()));
  const document = {
    schema: 'skein.policy-check.v1',
    policy: set.hash,
    policies: set.index.policies.map(({ id, effect }) => ({ id, effect })),
    packs: set.packs.map(({ name, owner, reviewCadenceDays }) => ({
      name,
      owner,
      reviewCadenceDays,
    })),
    limits: set.limits.length,
    contracts: set.contracts.map(({ type, hash }) => ({ type, hash })),
    cases: cases.length,
    notes,
  };
  emit(surface, json, document, (style) => [
    `${style.paint('strong', `policy ${shortHash(set.hash)}`)}  ${plural(set.index.policies.length, 'policy', 'policies')}, ${plural(set.limits.length, 'limit', 'limits')}, ${set.contracts.length === 0 ? '' : `${plural(set.contracts.length, 'contract')}, `}${plural(cases.length, 'case')}: parsed, valid, compiled`,
    ...set.packs.map(
      (pack) =>
        `  ${clean(pack.name)}  ${clean(pack.owner)}, reviewed every ${plural(pack.reviewCadenceDays, 'day', 'days')}`,
    ),
    ...notes.map((note) => style.paint('dim', note)),
  ]);
  return 0;
}

async function test({ folder, json, flags, surface }: PolicyContext): Promise<ExitCode> {
  const { COVERAGE_MIN, loadPolicy, testPolicy } = await loadPlatform();
  const loaded = unwrap(await loadPolicy(folder, surface.now()));
  const report = testPolicy(loaded);
  const covered = report.coverage >= COVERAGE_MIN;
  emit(
    surface,
    json,
    {
      schema: 'skein.policy-test.v1',
      policy: loaded.set.hash,
      coverageMin: COVERAGE_MIN,
      ...report,
    },
    (style) => [
      ...report.failed.map(
        ({ file, name, expected, got, policies }) =>
          `${style.paint('alarm', 'failed')}  ${clean(`${file}: ${name}`)}: expected ${clean(expected)}, got ${clean(got)}${policies.length > 0 ? ` (${clean(policies.join(', '))})` : ''}`,
      ),
      `${style.paint('strong', `${report.cases - report.failed.length} of ${plural(report.cases, 'case', 'cases')}`)} passed`,
      style.paint(
        covered ? 'dim' : 'alarm',
        `${report.coverage} % of ${plural(report.policies, 'policy', 'policies')} covered (minimum: ${COVERAGE_MIN} %)`,
      ),
      ...(covered && !flags.on('coverage')
        ? []
        : report.unreached.map((id) => `  no test case covers ${clean(id)}`)),
    ],
  );
  return report.failed.length === 0 && covered ? 0 : 1;
}

/**
 * Evaluates recorded decisions again under the source policies, and lists those that would change.
 */
async function shadow({ files, folder, json, flags, surface }: PolicyContext): Promise<ExitCode> {
  const { loadPolicy, shadowPolicy } = await loadPlatform();
  const loaded = unwrap(await loadPolicy(folder, surface.now()));
  const report = shadowPolicy(loaded, files, flags.number('last') ?? undefined);
  emit(
    surface,
    json,
    { schema: 'skein.policy-shadow.v1', policy: loaded.set.hash, ...report },
    (style) => [
      ...(report.replayed === 0
        ? ['there are no recorded decisions to replay yet: start a run first']
        : []),
      `${style.paint('strong', `${report.changed} of ${plural(report.replayed, 'recorded decision', 'recorded decisions')}`)} would change`,
      ...report.differences.map(
        ({ name, principal, before, after, policies }) =>
          `  ${clean(name)} by ${clean(principal)}: ${clean(before)} -> ${clean(after)}${policies.length > 0 ? ` (${clean(policies.join(', '))})` : ''}`,
      ),
    ],
  );
  return 0;
}

/**
 * Adds one reviewer's signature to an activation or a rollback. Exits with 3 while more signatures
 * are needed.
 */
async function activateOrRollBack(
  { files, share, folder, json, flags, surface }: PolicyContext,
  subcommand: string,
): Promise<ExitCode> {
  const { activatePolicy, loadPolicy, rollbackPolicy } = await loadPlatform();
  const key = flags.text('key');
  if (key === null) {
    const problem: Problem = {
      kind: 'usage',
      what: `policy ${subcommand} requires a reviewer's private key`,
      details: [],
      next: `skein policy ${subcommand} --key reviewer.pem`,
    };
    throw new ProblemError(problem);
  }
  const options = { key: resolve(surface.cwd, key), now: surface.now() };
  let report: Outcome<ActivationReport>;
  let notes: readonly string[] = [];
  if (subcommand === 'rollback') {
    report = await rollbackPolicy(files, options);
  } else {
    const loaded = await loadPolicy(folder, surface.now());
    if (loaded.ok) ({ notes } = loaded.value);
    report = loaded.ok ? await activatePolicy(loaded.value, files, options) : loaded;
  }
  if (!report.ok) throw new ProblemError(report.problem);
  // In a cluster, upload the changed files. `share` returns a problem if that fails.
  const shareProblem = await share();
  if (shareProblem !== null) throw new ProblemError(shareProblem);
  const { policy, previous, active, signed, needed, evidence } = report.value;
  emit(
    surface,
    json,
    { schema: 'skein.policy-change.v1', change: subcommand, ...report.value, notes },
    (style) => [
      active
        ? `${style.paint('strong', `policy ${shortHash(policy)}`)} is active${previous === null ? '' : `, replacing ${shortHash(previous)}`}`
        : `${style.paint('strong', `policy ${shortHash(policy)}`)} is proposed: ${signed.length} of ${needed} signatures`,
      `signed by ${clean(signed.join(', '))}`,
      ...notes.map((note) => style.paint('conflict', clean(note))),
      ...(evidence === null
        ? []
        : [
            `${evidence.requestsCompared} random requests matched the Cedar engine, ${plural(evidence.cases, 'case')}, ${evidence.coverage} % coverage, ${evidence.decisionsChanged} of ${evidence.decisionsReplayed} recorded decisions changed`,
          ]),
      ...(evidence === null || evidence.contractsChanged === 0
        ? []
        : [
            `${plural(evidence.contractsChanged, 'contract')} new or changed: ${evidence.messagesExchanged} messages were exchanged between the old and new versions in simulation`,
          ]),
      ...(active
        ? []
        : [`${style.paint('dim', 'next:')}  another reviewer runs skein policy activate --key`]),
    ],
  );
  return active ? 0 : 3;
}

/**
 * Runs one of two subcommands:
 * - `grant` signs a capability for the key in `--to`. If `file` is given, the new capability is
 *   derived from the one in it.
 * - `accept` records that the principal in `--as` holds the capability in `file`.
 */
async function grantOrAccept(
  context: PolicyContext,
  subcommand: 'grant' | 'accept',
  file: string | undefined,
): Promise<ExitCode> {
  const { files, flags, json, surface } = context;
  const { acceptCapability, grantCapability, activeReviewers } = await loadPlatform();
  const usageError = (what: string): Error =>
    new ProblemError({ kind: 'usage', what, next: 'skein policy --help' });
  const [key, to, principal] = ['key', 'to', 'as'].map((name) => flags.text(name));
  if (key == null || (subcommand === 'grant' ? to : principal) == null) {
    throw usageError(
      `policy ${subcommand} needs --key FILE and ${subcommand === 'grant' ? '--to KEY' : '--as PRINCIPAL'}`,
    );
  }
  const givenCapability = file === undefined ? null : readCapability(resolve(surface.cwd, file));
  if (givenCapability === 'none' || (subcommand === 'accept' && givenCapability === null)) {
    throw usageError(
      `${file === undefined ? 'policy accept requires' : `${file} is not`} a capability file`,
    );
  }
  const authorities = unwrap(activeReviewers(files));
  const common = { key: resolve(surface.cwd, key), authorities, now: surface.now() };
  if (subcommand === 'accept') {
    const accepted = unwrap(
      acceptCapability(files, givenCapability!, { ...common, principal: principal! }),
    );
    const shareProblem = await context.share();
    if (shareProblem !== null) throw new ProblemError(shareProblem);
    const { id, expires } = accepted;
    emit(
      surface,
      json,
      { schema: 'skein.capability-accepted.v1', id, principal, expires: iso(expires) },
      () => [`${clean(principal!)} holds capability ${shortHash(id)} until ${iso(expires)}`],
    );
    return 0;
  }
  const limits = parseLimits(flags.all('limit'));
  if (limits === null) {
    throw usageError('--limit takes FIELD=N with at most four decimal places, such as size=2.5');
  }
  const actions = flags.all('action');
  const resources = flags.all('resource');
  if (actions.length === 0 || resources.length === 0) {
    throw usageError('a capability requires at least one --action and one --resource');
  }
  const terms = {
    actions,
    resources,
    limits,
    expires: surface.now() + (flags.number('hours') ?? 8) * 3_600_000,
  };
  // `--to` is either a public key in hexadecimal or the path of a key file.
  const holder = /^[0-9a-f]{64}$/.test(to!) ? to! : resolve(surface.cwd, to!);
  const granted = unwrap(grantCapability({ ...common, to: holder, terms, from: givenCapability }));
  // Always JSON, even on a terminal: the recipient needs it as a file.
  surface.stdout.write(`${JSON.stringify(granted, null, 2)}\n`);
  return 0;
}

/** Returns 'none' if the file cannot be read or is not a capability. */
function readCapability(path: string): CapabilityFile | 'none' {
  try {
    const read = JSON.parse(readText(path)) as CapabilityFile;
    return read.schema === 'skein.capability.v1' && Array.isArray(read.chain) ? read : 'none';
  } catch (error) {
    if (error instanceof EncodingError) throw error;
    return 'none';
  }
}

/**
 * Parses `FIELD=N` limits into fixed-point integers with four decimal places, so 2.5 becomes 25000.
 * Returns null if one is malformed.
 */
function parseLimits(texts: readonly string[]): Record<string, number> | null {
  const limits: Record<string, number> = {};
  for (const text of texts) {
    const [, field, units, fraction = ''] =
      /^([a-z_]{1,64})=(\d{1,11})(?:\.(\d{1,4}))?$/.exec(text) ?? [];
    if (field === undefined) return null;
    limits[field] = Number(`${units}${fraction.padEnd(4, '0')}`);
  }
  return limits;
}

/**
 * Without an argument, shows the active policy and its history. An argument is either the id of a
 * recorded decision, which is explained, or a test file, in which each case is explained.
 */
async function explain(
  { files, folder, json, surface }: PolicyContext,
  argument: string | undefined,
): Promise<ExitCode> {
  const { findDecidedCase, explainCases, policyState } = await loadPlatform();
  if (argument === undefined) {
    const { active, previous, changes } = unwrap(policyState(files));
    const history = changes.map(({ record: { kind, policy, evidence, at }, entry, by }) => {
      return { entry, at: iso(at), kind, policy, by, evidence };
    });
    emit(surface, json, { schema: 'skein.policy-state.v1', active, previous, history }, (style) => [
      active === null
        ? 'no policy is active'
        : `${style.paint('strong', `policy ${shortHash(active)}`)} is active`,
      ...history.map(
        ({ entry, at, kind, policy, by }) =>
          `  ${style.paint('dim', `entry ${entry}  ${at}`)}  ${kind === 'activate' ? 'activated' : 'rolled back to'} ${shortHash(policy)} by ${clean(by.join(', '))}`,
      ),
      ...(previous === null
        ? []
        : [`previous policy: ${shortHash(previous)} (skein policy rollback restores it)`]),
    ]);
    return 0;
  }
  // For a recorded decision, `deed` is its request in the form of a test case, and `policy` is the
  // policy that decided it.
  const decided = findDecidedCase(files, argument);
  const cases = unwrap(
    decided === null
      ? await readTestCases(argument, surface)
      : { ok: true as const, value: [decided.deed] },
  );
  const explained = unwrap(
    await explainCases(files, folder, cases, surface.now(), decided?.policy),
  );
  emit(surface, json, { schema: 'skein.policy-explain.v1', ...explained }, (style) => [
    style.paint(
      'dim',
      `policy ${shortHash(explained.policy)}, ${explained.inForce ? 'active' : 'not active'}`,
    ),
    ...explained.decisions.flatMap((each) => decisionLines(each, style)),
  ]);
  return 0;
}

async function readTestCases(
  file: string,
  surface: Surface,
): Promise<Outcome<readonly PolicyCase[]>> {
  const { readCases } = await loadPlatform();
  const failed = (
    kind: Problem['kind'],
    what: string,
    details: readonly string[],
    next: string,
  ): Outcome<never> => {
    return { ok: false, problem: { kind, what, details, next } };
  };
  try {
    const json = JSON.parse(readText(resolve(surface.cwd, file))) as unknown;
    const read = readCases([{ file, json }], surface.now());
    if (read.ok) return { ok: true, value: read.cases };
    return failed(
      'usage',
      `${file} has no valid test cases`,
      read.problems,
      'see the test case format in docs/reference/policy.md',
    );
  } catch (error) {
    if (/^(effect|message)\//.test(file)) {
      return failed(
        'missing',
        `decision ${file} was not found: only recent decisions are kept`,
        [],
        'skein policy explain',
      );
    }
    const next = 'pass a JSON file of test cases, like those in policy/tests';
    return failed('missing', `${file} cannot be read: ${(error as Error).message}`, [], next);
  }
}

/** Explanations for the decisions that no single policy accounts for. */
const REASONS: Readonly<Record<string, string>> = {
  // The policy also checks the effects of runs, but a run's standard operations are allowed without
  // a matching rule.
  'no-permit': 'no policy matches: denied, unless it is one of the standard operations of a run',
  'bad-input':
    'the input is nested more than 64 levels deep, or has an invalid __entity, __extn or __expr field',
  'needs-approval': 'a message of a fleet or flow waits for skein approve; anything else is denied',
  'review-overdue':
    'a guardrail pack for this action is overdue for review: skein policy check names it',
};

type Explained = PolicyExplanation['decisions'][number];

/** Renders one decision. `trims` lists the input fields that a limit has reduced. */
function decisionLines(
  { name, verdict, reason, policies, errors, trims, halt }: Explained,
  style: Style,
): readonly string[] {
  return [
    `${style.paint(verdict === 'deny' ? 'alarm' : 'strong', `${verdict} ${reason}`)}  ${clean(name)}`,
    ...policies.map(({ id, text }) => `  ${clean(id)}: ${clean(text.replaceAll(/\s+/g, ' '))}`),
    ...(REASONS[reason] === undefined ? [] : [`  ${REASONS[reason]}`]),
    ...errors.map(
      ({ policy, message }) =>
        `  ${clean(policy)} failed to evaluate, which denies the request: ${clean(message)}`,
    ),
    ...trims.map(
      ({ field, before, after, limit }) =>
        `  ${clean(field)} ${before} -> ${after}, because of ${clean(limit)}`,
    ),
    ...(halt ? ['  a guardrail pack sets halt_on_breach for this limit'] : []),
  ];
}
