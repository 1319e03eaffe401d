/**
 * Combines flags, environment variables and `skein.yaml` into a run's request, without I/O. The
 * precedence is flags, then `SKEIN_*` variables, then the file, then defaults. The file defines
 * agents, but only the command line or `SKEIN_AGENT` selects them, because they cost money. The
 * file's `reproduce: AGENT` acts only in a run that has a selected agent.
 */
import type { Static } from 'typebox';
import type { AgentChoice, CheckChoice, Origin, ResumeLimits, RunRequest } from '../types.ts';
import type { GoalPack } from '../goals/engine/goal-types.ts';
import type { Outcome } from '../../../platform/index.ts';
import type { Allowances } from '../plan/default-limits.ts';
import { UNATTENDED_DAILY_USD } from '../plan/default-limits.ts';
import { NO_TIME_LIMIT_MS } from '../../../core/kernel/duration.ts';
import { REVIEW_KINDS, type ReviewKind, ROUTING_STRATEGIES } from '../contracts/run-options.ts';
import { type TaskReading, READINGS } from '../contracts/task-readings.ts';
import { parseEvidenceOptions } from './evidence.ts';
import { resolveAllowances } from './limits.ts';
import { type Overrides, usage } from './overrides.ts';
import { configuredJobs, configuredService } from './services.ts';
import type { AgentEntry, AGENTS, SkeinFile } from './skein-file.ts';
import { parseScreeningOptions } from './screening.ts';

/** A setting's value, and where it came from. */
export interface Sourced<T> {
  readonly value: T;
  readonly from: Origin;
}

export interface Settings {
  readonly agentsMax: Sourced<number | null>;
  readonly attemptsMax: Sourced<number | null>;
  readonly wallTimeMs: Sourced<number | null>;
  /** In millionths of a USD. */
  readonly costMax: Sourced<number | null>;
  readonly costDayMax: Sourced<number | null>;
  /**
   * The resource limits of the run, of each attempt and of each agent, from `--limit` and the file.
   */
  readonly allowances: Allowances;
  /**
   * Whether to exit with 1 also if a check still fails, or if a task that Skein found is left open.
   */
  readonly failOnOpen: boolean;
  /** That setting as it was given, if it was. */
  readonly failOn?: 'open' | 'none';
}

type Env = Readonly<Record<string, string | undefined>>;

/**
 * How to parse one numeric limit. `whole` requires an integer. `min` and `max` are in the unit that
 * the user writes, and `scale` converts that to the stored unit, such as minutes to milliseconds.
 */
interface Limit {
  readonly flag: string;
  readonly whole: boolean;
  readonly min: number;
  readonly max: number;
  readonly scale: number;
}
const LIMIT = {
  agentsMax: { flag: 'max-agents', whole: true, min: 1, max: 1024, scale: 1 },
  attemptsMax: { flag: 'max-attempts', whole: true, min: 1, max: 100, scale: 1 },
  wallTimeMs: { flag: 'max-minutes', whole: false, min: 0.01, max: 7 * 24 * 60, scale: 60_000 },
  costMax: { flag: 'max-cost', whole: false, min: 0, max: 1_000_000, scale: 1_000_000 },
  costDayMax: { flag: 'max-cost-day', whole: false, min: 0, max: 1_000_000, scale: 1_000_000 },
} as const satisfies Record<
  Exclude<keyof ResumeLimits, 'allowances' | 'shownCostMax' | 'costDayFrom'>,
  Limit
>;

/**
 * Resolves the limits from flags, environment and file. A limit that is not set stays null, and
 * gets its default when the run is prepared.
 */
export function resolveSettings(flags: Overrides, env: Env, file: SkeinFile): Outcome<Settings> {
  const limits = file.limits ?? {};
  const agentsMax = readLimit(flags, env, LIMIT.agentsMax, limits.agents);
  if (!agentsMax.ok) return agentsMax;
  const attemptsMax = readLimit(flags, env, LIMIT.attemptsMax, limits.attempts);
  if (!attemptsMax.ok) return attemptsMax;
  const wallTimeMs = readLimit(flags, env, LIMIT.wallTimeMs, limits.minutes);
  if (!wallTimeMs.ok) return wallTimeMs;
  const costMax = readLimit(flags, env, LIMIT.costMax, limits.cost);
  if (!costMax.ok) return costMax;
  const costDayMax = readLimit(flags, env, LIMIT.costDayMax, limits['cost-day']);
  if (!costDayMax.ok) return costDayMax;
  // Nobody confirms the runs that an MCP or A2A client starts, so their total is never unlimited.
  const usesDailyDefault = costDayMax.value.value === null && env.SKEIN_FOR_CLIENT === '1';
  const dailyDefault = { value: UNATTENDED_DAILY_USD * 1e6, from: 'default' } as const;

  const agentLimits = Object.fromEntries(
    Object.entries(file.agents ?? {}).map(([name, agent]) => [name, agent.limits]),
  );
  const allowances = resolveAllowances(flags, {
    run: limits.run,
    each: limits.each,
    agents: agentLimits,
  });
  if (!allowances.ok) return allowances;

  const failOn = flags.text('fail-on') ?? env.SKEIN_FAIL_ON ?? file.policies?.['fail-on'] ?? '';
  if (failOn !== '' && failOn !== 'open' && failOn !== 'none') {
    return usage(`--fail-on accepts only "open" or "none", not "${failOn}"`, '--fail-on open');
  }

  return {
    ok: true,
    value: {
      agentsMax: agentsMax.value,
      attemptsMax: attemptsMax.value,
      wallTimeMs: wallTimeMs.value,
      costMax: costMax.value,
      costDayMax: usesDailyDefault ? dailyDefault : costDayMax.value,
      allowances: allowances.value,
      failOnOpen: failOn === 'open',
      failOn: failOn || undefined,
    },
  };
}

function readLimit(
  flags: Overrides,
  env: Env,
  limit: Limit,
  fromFile: number | undefined,
): Outcome<Sourced<number | null>> {
  const flagText = flags.text(limit.flag);
  if (flagText !== null) return parseLimit(limit, flagText, `--${limit.flag}`, 'flag');

  const variable = `SKEIN_${limit.flag.replaceAll('-', '_').toUpperCase()}`;
  const variableText = env[variable];
  if (variableText) return parseLimit(limit, variableText, variable, 'environment');

  if (fromFile === undefined) return { ok: true, value: { value: null, from: 'default' } };
  return { ok: true, value: { value: Math.round(fromFile * limit.scale), from: 'skein.yaml' } };
}

/** `where` is the flag or variable that has the `text`. */
function parseLimit(
  limit: Limit,
  text: string,
  where: string,
  from: Origin,
): Outcome<Sourced<number>> {
  if (limit === LIMIT.wallTimeMs && text === 'none') {
    return { ok: true, value: { value: NO_TIME_LIMIT_MS, from } };
  }

  const number = /^\d+(\.\d+)?$/.test(text) ? Number(text) : Number.NaN;
  const isInRange = number >= limit.min && number <= limit.max;
  if (isInRange && (!limit.whole || Number.isInteger(number))) {
    return { ok: true, value: { value: Math.round(number * limit.scale), from } };
  }

  const kind = limit.whole ? 'a whole number' : 'a number';
  const separator = from === 'flag' ? ' ' : '=';
  return usage(
    `${where} is "${text}", which is not ${kind} from ${limit.min} to ${limit.max}`,
    `for example ${where}${separator}${example(limit)}`,
  );
}

/**
 * The daily budget of these settings, with its source. If none is set, that is what skein.yaml
 * says.
 */
export function dailyBudgetOptions({
  costDayMax: { value, from },
}: Settings): Pick<RunRequest, 'costDayMax' | 'costDayFrom'> {
  if (from === 'flag') return { costDayMax: value };
  return { costDayMax: value, costDayFrom: value === null ? 'skein.yaml' : from };
}

function example(limit: Limit): string {
  if (limit.flag.startsWith('max-cost')) return '2.50';
  return limit.flag === 'max-minutes' ? '10' : '4';
}

/**
 * Validates the remaining flags and builds the request. `settings` is the result of
 * `resolveSettings`.
 */
export function buildRunRequest(
  cwd: string,
  flags: Overrides,
  env: Env,
  file: SkeinFile,
  settings: Settings,
  packs: readonly GoalPack[] = [],
): Outcome<RunRequest> {
  const defined = new Map(Object.entries(file.agents ?? {}));
  let selectedAgents = flags.all('agent');
  if (selectedAgents.length === 0 && env.SKEIN_AGENT !== undefined) {
    selectedAgents = [env.SKEIN_AGENT];
  }
  const regularSpecs = selectedAgents.filter((spec) => spec !== '');

  const agents: AgentChoice[] = [];
  const price = tokenPrice(flags.text('model-price'));
  if (!price.ok) return price;
  const toAgentChoice = (spec: string, others: readonly AgentChoice[] = agents): AgentChoice => {
    const name = uniqueAgentName(deriveAgentName(spec), others);
    return { ...agentChoice(name, spec, defined.get(spec), env, price.value), prices: file.prices };
  };
  for (const spec of regularSpecs) agents.push(toAgentChoice(spec));

  const reviewer = flags.text('reviewer');
  // The senior is an agent that gets one final attempt at a task after the regular agents have
  // failed.
  const senior = flags.text('senior');
  const strategy = flags.text('routing') ?? file.routing;
  const routing = ROUTING_STRATEGIES.find((name) => name === strategy);
  if (strategy !== undefined && routing === undefined) {
    return usage(
      `--routing: "${strategy}" is not a routing strategy`,
      `use one of ${ROUTING_STRATEGIES.join(', ')}`,
    );
  }
  if (senior !== null && (senior === '' || agents.length === 0)) {
    return usage(
      '--senior needs an agent to escalate to, and --agent one to escalate from',
      'for example --agent codex --senior claude',
    );
  }

  // A senior or reproducing agent that is also a regular agent reuses that agent's entry.
  const regularAgent = (spec: string): AgentChoice | undefined =>
    agents[regularSpecs.indexOf(spec)];
  const seniorAgent = senior === null ? null : (regularAgent(senior) ?? toAgentChoice(senior));

  const evidence = parseEvidenceOptions(flags, file, (spec) => {
    if (seniorAgent === null) return regularAgent(spec) ?? toAgentChoice(spec);
    if (spec === senior) return seniorAgent;
    return regularAgent(spec) ?? toAgentChoice(spec, [...agents, seniorAgent]);
  });
  if (!evidence.ok) return evidence;
  const allow = parseAllowedKinds(flags, file);
  if (!allow.ok) return allow;
  const screening = parseScreeningOptions(flags, file);
  if (!screening.ok) return screening;
  const reading = parseReadingOptions(flags);
  if (!reading.ok) return reading;

  const directory = flags.text('directory');
  const passEnv = [
    ...flags.all('pass-env'),
    ...(env.SKEIN_PASS_ENV ?? '').split(',').filter((name) => name !== ''),
  ];
  const invalid = passEnv.find((name) => !/^[A-Za-z_][A-Za-z0-9_]*$/.test(name));
  if (invalid !== undefined) {
    return usage(
      `--pass-env takes the name of a variable, not "${invalid}"`,
      'give only the name; the value is read from your environment',
    );
  }

  const jobs = flags.all('check').length > 0 ? undefined : file.jobs;
  const hasDailyBudget = settings.costDayMax.value !== null;
  const dailyBudget = hasDailyBudget ? dailyBudgetOptions(settings) : { costDayMax: null };
  const hasDefaultReviewer = file.reviewer === true && !flags.on('no-reviewer');
  return {
    ok: true,
    value: {
      cwd,
      tasksFile: flags.words[0] ?? null,
      messages: flags.all('message'),
      ...reading.value,
      // Absent rather than undefined, because callers spread the request over the file's directory.
      ...(directory === null ? {} : { directory }),
      rerun: flags.on('rerun') || undefined,
      forge: file.forge,
      agents,
      // The agents that are defined but not selected. They only improve error messages.
      agentsDefined: [...defined.keys()].filter(
        (name) => !selectedAgents.includes(name) && name !== senior,
      ),
      checks: configuredChecks(flags.all('check'), file),
      jobs: jobs && configuredJobs(jobs),
      setup: file.setup ?? null,
      scopes: file.scopes ?? [],
      agentsMax: settings.agentsMax.value,
      checksMax: file.limits?.checks ?? null,
      attemptsMax: settings.attemptsMax.value,
      wallTimeMs: settings.wallTimeMs.value,
      costMax: settings.costMax.value,
      ...dailyBudget,
      failOn: settings.failOn,
      allowances: settings.allowances,
      machines: flags.all('on'),
      passEnv: [...new Set(passEnv)],
      allow: allow.value.length === 0 ? undefined : allow.value,
      reviewer: reviewer === null ? undefined : toAgentChoice(reviewer),
      defaultReviewer: hasDefaultReviewer || undefined,
      routing,
      senior: seniorAgent ?? undefined,
      ...evidence.value,
      access: sandboxAccess(flags, file),
      ...screening.value,
      commitMessage: file['commit-message'],
      questions: file.questions,
      waitForUsageLimit: file.waitForUsageLimit,
      sandbox: !flags.on('no-sandbox') && file.sandbox?.enabled !== false,
      hasFileSettings: true,
      goals: flags.all('goal'),
      mutants: flags.on('mutants'),
      packs,
    },
  };
}

/**
 * Parses `--read-as`, `--column` and `--read-status`, which select how a task list is interpreted.
 */
export function parseReadingOptions(
  flags: Overrides,
): Outcome<Pick<RunRequest, 'readAs' | 'columns' | 'statuses'>> {
  const named = flags.all('read-as').flatMap((list) => list.split(',').map((word) => word.trim()));
  const invalid = named.find((name) => !READINGS.some((reading) => reading === name));
  if (invalid !== undefined) {
    return usage(`--read-as: "${invalid}" is not a reading`, `use one of ${READINGS.join(', ')}`);
  }

  const value: {
    readAs?: TaskReading[];
    columns?: Record<string, string>;
    statuses?: Record<string, string>;
  } = {};
  if (named.length > 0) value.readAs = READINGS.filter((reading) => named.includes(reading));
  for (const [flag, key, sample] of [
    ['column', 'columns', 'Resumo=title'],
    ['read-status', 'statuses', 'Signoff=done'],
  ] as const) {
    for (const pair of flags.all(flag)) {
      const [, name, meaning = ''] = /^(.+)=\s*([^=\s][^=]*)$/s.exec(pair.trim()) ?? [];
      if (name === undefined) {
        return usage(
          `--${flag}: "${pair}" is not NAME=MEANING`,
          `write, for example, --${flag} ${sample}`,
        );
      }
      value[key] = { ...value[key], [name.trim()]: meaning.toLowerCase() };
    }
  }
  return { ok: true, value };
}

/**
 * Parses `--allow` and the file's `allow:`, which list the kinds of change that may land without
 * review.
 */
function parseAllowedKinds(flags: Overrides, file: SkeinFile): Outcome<readonly ReviewKind[]> {
  const named = [
    ...flags.all('allow').flatMap((list) => list.split(',').map((kind) => kind.trim())),
    ...(file.allow ?? []),
  ];
  const invalid = named.find((name) => !REVIEW_KINDS.some((kind) => kind === name));
  if (invalid !== undefined) {
    return usage(
      `--allow: "${invalid}" is not a kind of change`,
      `use one of ${REVIEW_KINDS.join(', ')}`,
    );
  }
  return { ok: true, value: REVIEW_KINDS.filter((kind) => named.includes(kind)) };
}

function sandboxAccess(
  flags: Overrides,
  { sandbox = {}, services: own }: SkeinFile,
): RunRequest['access'] {
  const read = [...new Set([...flags.all('sandbox-read'), ...(sandbox.read ?? [])])];
  const files = [...new Set([...flags.all('sandbox-file'), ...(sandbox.files ?? [])])];
  const services = [
    ...new Set([...flags.all('sandbox-service'), ...(sandbox.services ?? []).map(String)]),
  ];
  const access = { read, files, services };
  if (own !== undefined) return { ...access, privateServices: own.map(configuredService) };
  return read.length + files.length + services.length === 0 ? undefined : access;
}

export function configuredChecks(flags: readonly string[], file: SkeinFile): CheckChoice[] | null {
  const plain = { name: null, directory: '', kind: null, timeoutMs: null };
  if (flags.length > 0) return flags.map((command) => ({ ...plain, command, source: '--check' }));
  if (file.checks === undefined) return null;
  return file.checks.map((entry) => {
    const check = typeof entry === 'string' ? { command: entry } : entry;
    return {
      name: check.name ?? null,
      command: check.command,
      directory: check.directory ?? '',
      kind: check.kind ?? null,
      timeoutMs: check.minutes === undefined ? null : Math.round(check.minutes * 60_000),
      junit: check.junit,
      sarif: check.sarif,
      sarifLevel: check['sarif-level'],
      source: 'skein.yaml checks',
    };
  });
}

const usdToMicros = (usd: number): number => Math.round(usd * 1_000_000);

/** Returns every agent that `skein.yaml` defines, whether or not a run selects it. */
export function definedAgents({ agents = {} }: SkeinFile, env: Env = {}): AgentChoice[] {
  return Object.entries(agents).map(([name, entry]) => agentChoice(name, name, entry, env, null));
}

/**
 * Describes one agent of the request. `spec` is its `--agent` value, and `entry` is its definition
 * in `skein.yaml`, if it has one.
 */
function agentChoice(
  name: string,
  spec: string,
  entry: AgentEntry | undefined,
  env: Env,
  flagPrice: TokenPrice | null,
): AgentChoice {
  const price = entry?.price;
  const isPreset = entry !== undefined && 'preset' in entry;
  return {
    name,
    spec: entry === undefined ? spec : agentSpecText(entry),
    args: entry !== undefined && 'args' in entry ? (entry.args ?? []) : [],
    passEnv: entry?.['pass-env'] ?? [],
    timeoutMs: entry?.minutes === undefined ? null : Math.round(entry.minutes * 60_000),
    attemptPrice: typeof price === 'number' ? usdToMicros(price) : null,
    tokenPrice: isPreset && typeof price === 'object' ? priceInMicros(price) : undefined,
    model: modelSettings(entry, env, flagPrice),
    scopes: entry?.scopes ?? [],
    state: entry !== undefined && 'state' in entry ? entry.state : undefined,
    capabilities: entry?.capabilities,
    description: entry?.description,
  };
}

function agentSpecText(entry: AgentEntry): string {
  if ('preset' in entry) return entry.preset;
  return 'model' in entry ? `model:${entry.model}` : `sh:${entry.command}`;
}

/**
 * Returns a model agent's settings. Its `baseUrl` in the file overrides `SKEIN_MODEL_BASE_URL`,
 * which applies to all agents.
 */
function modelSettings(
  entry: AgentEntry | undefined,
  env: Env,
  flagPrice: TokenPrice | null,
): NonNullable<AgentChoice['model']> {
  const own: Partial<Static<typeof AGENTS.model>> =
    entry !== undefined && 'model' in entry ? entry : {};
  const { price } = own;
  const declared = typeof price === 'object' ? priceInMicros(price) : null;
  return {
    baseUrl: own.baseUrl ?? (env.SKEIN_MODEL_BASE_URL || null),
    apiKeyEnv: own.apiKeyEnv ?? null,
    price: flagPrice ?? declared,
    steps: own.steps ?? null,
    tokens: own.tokens ?? null,
    context: own.context,
    shell: own.shell,
    request: own.request,
  };
}

type TokenPrice = NonNullable<NonNullable<AgentChoice['model']>['price']>;

function priceInMicros({
  input,
  output,
  cacheRead,
  cacheWrite,
}: Pick<TokenPrice, 'input' | 'output'> &
  Partial<Record<'cacheRead' | 'cacheWrite', number | undefined>>): TokenPrice {
  let price: TokenPrice = { input: usdToMicros(input), output: usdToMicros(output) };
  if (cacheRead !== undefined) price = { ...price, cacheRead: usdToMicros(cacheRead) };
  if (cacheWrite !== undefined) price = { ...price, cacheWrite: usdToMicros(cacheWrite) };
  return price;
}

function tokenPrice(text: string | null): Outcome<TokenPrice | null> {
  if (text === null) return { ok: true, value: null };
  const [input = 0, output = 0, cacheRead, cacheWrite] = text.split('/').map(Number);
  if (/^\d{1,6}(?:\.\d+)?(?:\/\d{1,6}(?:\.\d+)?){1,3}$/.test(text)) {
    return { ok: true, value: priceInMicros({ input, output, cacheRead, cacheWrite }) };
  }
  return usage(
    `--model-price is "${text}", but must be INPUT/OUTPUT in USD per million tokens, optionally followed by /CACHE_READ/CACHE_WRITE`,
    'for example --model-price 0.25/2',
  );
}

/** Appends a number to the name if another agent already has it. */
function uniqueAgentName(name: string, agents: readonly AgentChoice[]): string {
  const taken = (candidate: string): boolean => agents.some((agent) => agent.name === candidate);
  let candidate = name;
  for (let i = 2; taken(candidate); i++) candidate = `${name}-${i}`;
  return candidate;
}

/**
 * Derives an agent's name from its `--agent` value: the preset or model name, or the program of its
 * command.
 */
function deriveAgentName(spec: string): string {
  if (spec.startsWith('recorded:')) return 'recorded';
  if (spec.startsWith('model:')) return deriveAgentName(`sh:${spec.slice('model:'.length)}`);
  const command = spec.replace(/^(?:sh|acp):/, '').trim();
  const [program = ''] = command.split(/\s+/);
  const fileName = program.slice(program.lastIndexOf('/') + 1);
  return fileName.replaceAll(/[^\w.-]/g, '').slice(0, 40) || 'agent';
}
