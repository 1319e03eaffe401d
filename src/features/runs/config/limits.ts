/**
 * Parses resource limits from flags such as `--limit each.memory=4G` and from `limits:` in
 * skein.yaml. A limit's target is `run` for the whole run, `each` for every single attempt, or the
 * name of an agent. The parsed limits are called allowances. Amounts are numbers with an optional
 * k, M or G suffix, and money is in USD.
 */
import type { Static, TSchema } from 'typebox';
import type { Outcome } from '../../../platform/index.ts';
import type { work } from '../contracts/index.ts';
import type { Allowances } from '../plan/default-limits.ts';
import { validatorLibrary, Type } from '../../../core/protocol/schemas/schema.ts';
import { described } from '../../../core/protocol/schemas/described.ts';
import { type Overrides, usage } from './overrides.ts';
import { hint } from '../../../core/kernel/edit-distance.ts';

const Amount = Type.Union([
  Type.Number({ minimum: 0 }),
  Type.String({ pattern: '^[0-9]+(\\.[0-9]+)?[kMG]?$', maxLength: 20 }),
]);
const amounts = (
  defaults: Readonly<Record<'tokens' | 'memory' | 'processes' | 'files', string>>,
) => ({
  tokens: Type.Optional(
    described(`Model tokens, as agents report them. Default: ${defaults.tokens}.`, Amount),
  ),
  memory: Type.Optional(
    described(`Memory in use at one time, in bytes. Default: ${defaults.memory}.`, Amount),
  ),
  processes: Type.Optional(
    described(`Concurrent processes. Default: ${defaults.processes}.`, Amount),
  ),
  files: Type.Optional(described(`Open files. Default: ${defaults.files}.`, Amount)),
});
const Usd = Type.Optional(
  described('Budget in USD. Default: no limit.', Type.Number({ minimum: 0, maximum: 1_000_000 })),
);
const closed = { additionalProperties: false } as const;
export const RunAmounts = Type.Object(
  amounts({ tokens: '100M', memory: "80 % of the machine's", processes: '2048', files: '65536' }),
  closed,
);
const HALF = "half the run's default";
export const EachAmounts = Type.Object(
  { cost: Usd, ...amounts({ tokens: '30M', memory: HALF, processes: HALF, files: HALF }) },
  closed,
);
export const AgentAmounts = Type.Object(
  {
    agents: Type.Optional(
      described(
        'Concurrent attempts of this agent. Default: no limit.',
        Type.Integer({ minimum: 1, maximum: 1024 }),
      ),
    ),
    minutes: Type.Optional(
      described(
        'Minutes per session. Default: no limit.',
        Type.Number({ minimum: 0, maximum: 100_000 }),
      ),
    ),
    cost: Usd,
    ...amounts({
      tokens: 'no limit',
      memory: 'no limit',
      processes: 'no limit',
      files: 'no limit',
    }),
  },
  closed,
);

type Amounts = Static<typeof AgentAmounts>;

const EXAMPLES: Readonly<Record<keyof Amounts, string>> = {
  tokens: '5M',
  memory: '4G',
  processes: '200',
  files: '10k',
  cost: '2.50',
  agents: '2',
  minutes: '30',
};
/** Limits of the whole run that are set by their own flags instead of `--limit`. */
const RUN_LIMIT_FLAGS: Readonly<Record<string, string>> = {
  cost: '--max-cost 5',
  agents: '--max-agents 2',
  minutes: '--max-minutes 30',
};

interface FileLimits {
  readonly run?: Amounts | undefined;
  readonly each?: Amounts | undefined;
  readonly agents: Readonly<Record<string, Amounts | undefined>>;
}

/** Amounts as the user wrote them, by resource. */
type GivenAmounts = Record<string, number | string>;

const LIMIT = /^([A-Za-z][\w.-]*)\.([a-z]+)=(.*)$/;

/** Rejects a `--limit` for an agent that the run does not have, because it would have no effect. */
export function checkLimitTargets(flags: Overrides, agents: readonly string[]): Outcome<null> {
  for (const text of flags.all('limit')) {
    const target = LIMIT.exec(text)![1]!;
    const known = ['run', 'each', ...agents];
    if (!known.includes(target)) {
      return usage(
        `--limit ${text}: this run has no agent named ${target}${hint(target, known)}`,
        `use one of ${known.join(', ')}`,
      );
    }
  }
  return { ok: true, value: null };
}

/** Merges the limits of the flags and the file. A flag overrides the file for that one amount. */
export function resolveAllowances(flags: Overrides, file: FileLimits): Outcome<Allowances> {
  const limitsByTarget = new Map<string, GivenAmounts>();
  const limitsFor = (target: string): GivenAmounts => {
    const known = limitsByTarget.get(target) ?? {};
    limitsByTarget.set(target, known);
    return known;
  };

  Object.assign(limitsFor('run'), file.run);
  Object.assign(limitsFor('each'), file.each);
  for (const [name, limits] of Object.entries(file.agents)) Object.assign(limitsFor(name), limits);

  for (const text of flags.all('limit')) {
    const limit = parseLimitFlag(text);
    if (!limit.ok) return limit;
    const { target, resource, amount } = limit.value;
    limitsFor(target)[resource] = amount;
  }

  const agents: work.AgentAllowance[] = [];
  for (const [name, given] of limitsByTarget) {
    if (name === 'run' || name === 'each' || Object.keys(given).length === 0) continue;
    const agent: work.AgentAllowance = { name, ...toAllowance(given) };
    if (given.agents !== undefined) agent.atOnce = parseAmount(given.agents);
    if (given.minutes !== undefined) agent.wallTime = parseAmount(given.minutes, 60_000);
    agents.push(agent);
  }

  const all = toAllowance(limitsFor('run'));
  const each = toAllowance(limitsFor('each'));
  return { ok: true, value: { all, each, agents } };
}

/** Parses the value of one `--limit`, such as `each.memory=4G`. */
function parseLimitFlag(
  text: string,
): Outcome<{ target: string; resource: string; amount: number | string }> {
  const [, target = '', resource = '', amountText = ''] = LIMIT.exec(text) ?? [];
  const schemas = resourceSchemas(target);
  const schema = Object.hasOwn(schemas, resource) ? schemas[resource] : undefined;
  if (schema === undefined) {
    const names = Object.keys(schemas);
    const expected = `expected WHO.WHAT=N, where WHAT is one of ${names.join(', ')}`;
    const ownFlag = target === 'run' ? RUN_LIMIT_FLAGS[resource] : undefined;
    return usage(
      `--limit ${text}: unknown limit${hint(resource, names)} (${expected})`,
      ownFlag ?? '--limit each.memory=4G',
    );
  }

  const amount = /^\d+(\.\d+)?$/.test(amountText) ? Number(amountText) : amountText;
  if (!validatorLibrary().Check(schema, amount)) {
    const example = `--limit ${target}.${resource}=${EXAMPLES[resource as keyof Amounts]}`;
    return usage(`--limit ${text}: "${amountText}" is not a valid value for ${resource}`, example);
  }
  return { ok: true, value: { target, resource, amount } };
}

function resourceSchemas(target: string): Readonly<Record<string, TSchema>> {
  if (target === 'run') return RunAmounts.properties;
  if (target === 'each') return EachAmounts.properties;
  return AgentAmounts.properties;
}

/** Leaves out `agents` and `minutes`, which apply only to named agents. */
function toAllowance(given: GivenAmounts): work.Allowance {
  const { agents: _agents, minutes: _minutes, cost, ...counts } = given;
  const allowance: Record<string, number> = {};
  for (const [resource, amount] of Object.entries(counts)) {
    allowance[resource] = parseAmount(amount);
  }
  if (cost !== undefined) allowance.cost = parseAmount(cost, 1e6);
  return allowance;
}

/**
 * Converts an amount such as `4G` to an integer, multiplied by `unit`. For example, `unit` is 1e6
 * for money, which is stored in millionths of a USD.
 */
export function parseAmount(amount: number | string, unit = 1): number {
  const text = String(amount);
  const scale = { k: 1e3, M: 1e6, G: 1e9 }[text.slice(-1)] ?? 1;
  return Math.round(Number.parseFloat(text) * scale * unit);
}
