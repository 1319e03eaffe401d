/**
 * `fleet` defines a fleet: it validates its options and infers its inputs and outputs from its
 * agents, and opens nothing.
 */
import {
  checkOptions,
  errorMessage,
  InvalidOptionError,
  is,
  type OptionRule,
  type OptionRules,
} from '../../core/kernel/index.ts';
import { aContract, type Contract } from '../../core/protocol/index.ts';
import { RETENTION_RULES } from '../../runtime/embedded/store/pruning/retention.ts';
import { aBudget, anAgent } from './engine/definition/agent.ts';
import type { Agent } from './engine/index.ts';
import { findPlanProblems } from './engine/core/index.ts';
import { someErrorClasses } from './engine/failures.ts';
import { aFlag } from './engine/definition/flag.ts';
import { rulesProblem } from '../memory/core/entries/conflicts.ts';
import { anEmbeddings, aReranker, type Embeddings } from '../memory/embedding-options.ts';
import type { MemoryOptions } from '../memory/index.ts';
import { FLEET_BRAND } from './brand.ts';
import { composeFleet, findShardSupport } from './compose.ts';
import { aFleetName } from './names.ts';
import { SCHEDULE_RULES, Timetable } from './schedules/schedules.ts';
import type { Source } from './topics/types.ts';
import type { FleetDefinition, FleetMemoryOptions, FleetOptions } from './types.ts';
import { refuseRemovedOptions } from '../../platform/removed-options.ts';

/**
 * Defines a fleet of durable agents that share a memory, a policy and a budget.
 *
 * @throws InvalidOptionError if an option is invalid or the agents do not fit together.
 * @example
 * export default fleet({ name: 'support', agents: [triage, quote, pay] }); // then run: skein up fleet.ts
 */
export function fleet<
  S extends readonly unknown[] = [],
  A extends readonly Agent[] = readonly Agent[],
  I extends readonly Contract[] = readonly never[],
>(
  options: FleetOptions<S, A, I>,
): FleetDefinition<A[number]['inputs' | 'offers'][number] | I[number]>;
export function fleet(options: FleetOptions): FleetDefinition {
  refuseRemovedOptions('fleet', 'fleet', options);
  checkOptions<FleetOptions>('fleet', options, {
    name: is.required(aFleetName),
    agents: is.required(is.listOf(anAgent)),
    inputs: is.listOf(aContract),
    outputs: is.listOf(aContract),
    policy: is.rule(
      'Cedar text, or the path or URL of a .cedar file',
      (value) => typeof value === 'string' || value instanceof URL,
    ),
    schedules: is.listOf(is.shape(SCHEDULE_RULES), 0, 256),
    sources: is.listOf(aTopic('source'), 0, 64),
    sinks: is.listOf(aTopic('sink'), 0, 64),
    flags: is.listOf(aFlag, 0, 256),
    budget: aBudget,
    slo: is.shape({ p95: is.required(is.number(0)), until: is.required(aContract) }),
    keepOutputs: aLimit,
    keepResultsMs: aLimit,
    strictReplay: is.boolean,
    errors: someErrorClasses,
    retention: is.shape({
      ...RETENTION_RULES,
      idleStateMs: is.number(1000, Number.MAX_SAFE_INTEGER),
    }),
    embeddings: anEmbeddings,
    memory: aFleetMemory,
    rules: is.listOf(is.object),
    onOutput: is.function,
    onApproval: is.function,
    onAlert: is.function,
    onClose: is.function,
  });
  const {
    name,
    agents: given,
    inputs = [],
    outputs = [],
    schedules = [],
    flags = [],
    sources = [],
    sinks = [],
    policy,
    embeddings,
    memory,
    retention: wanted,
    onClose,
    ...others
  } = options;
  // The fleet's hosts take only the part of the retention that is about history.
  const retention = wanted && { maxAgeMs: wanted.maxAgeMs, keepHashes: wanted.keepHashes === true };
  const shared = { ...others, ...(retention && { retention }) };
  const owner = `fleet ${name}`;
  const shards = findShardSupport(given);
  // Agents defined with `shard()` may need helper agents (`companions`), which are added to the
  // fleet.
  const agents = [...given, ...(shards[0]?.companions(name, given) ?? [])];
  const timetables = schedules.map((schedule) => new Timetable(owner, schedule));
  const plans = agents.map(({ plan }) => plan);
  const offers = distinct(plans.flatMap((plan) => plan.offers ?? []));
  const isEmitted = (contract: Contract, except: object): boolean =>
    plans.some((one) => one !== except && includesContract(one.outputs, contract));
  // Infer the fleet's inputs and outputs. An input is a contract that an agent receives, unless it
  // is offered or another agent emits it. An output is an emitted contract that no agent receives.
  const inferredInputs = plans.flatMap((plan) =>
    plan.inputs.filter((one) => !isEmitted(one, plan) && !includesContract(offers, one)),
  );
  const inferredOutputs = plans.flatMap((plan) =>
    plan.outputs.filter((one) => !plans.some((other) => includesContract(other.inputs, one))),
  );
  const parts = {
    name,
    agents,
    inputs: distinct([
      ...inferredInputs,
      ...inputs,
      ...sources.map(({ contract }) => contract).filter((one) => !includesContract(offers, one)),
    ]),
    offers,
    outputs: distinct([...inferredOutputs, ...outputs, ...sinks.map(({ contract }) => contract)]),
    sources: sources.map(copyTopic),
    sinks: sinks.map(copyTopic),
    timetables,
    // A shard's `goals` are the feature flags that its `bid` function reads.
    flags: [...new Set([...flags, ...shards.flatMap(({ goals }) => goals)])],
    policy,
    retention,
    idleStateMs: wanted?.idleStateMs,
  };
  const definition: FleetDefinition = {
    ...parts,
    [FLEET_BRAND]: true,
    // A function, so that logging the definition prints no key.
    memoryOptions: () => ({
      ...toMemoryOptions(memory, embeddings),
      ...(retention && { retention }),
    }),
    expiresOutputs: shared.keepOutputs === undefined,
    hasBudget: shared.budget !== undefined,
    closeResources: onClose && (() => closeResources(owner, onClose)),
    compose: (services) => composeFleet({ ...parts, shared }, services),
    open: async (openOptions = {}) =>
      (await import('./open.ts')).startFleet(definition, openOptions),
    replay: async (openOptions = {}) =>
      (await import('./replay.ts')).replayFleet(definition, openOptions),
  };
  const problems = findDefinitionProblems(definition);
  if (problems.length > 0) throw new InvalidOptionError(`${owner}: ${problems.join('; ')}`);
  return Object.freeze(definition);
}

async function closeResources(owner: string, onClose: () => unknown): Promise<void> {
  try {
    await onClose();
  } catch (error) {
    process.emitWarning(`onClose of ${owner} threw: ${errorMessage(error)}`, 'SkeinWarning');
  }
}

const aLimit = is.rule(
  'a positive integer or Infinity',
  (value) => value === Infinity || (Number.isSafeInteger(value) && (value as number) > 0),
);
const aShare = is.required(is.integer(0, 1000));
const TRUST_FIELDS: Readonly<Record<string, OptionRules>> = {
  uniform: { trust: aShare },
  'per-agent': { agents: is.required(is.recordOf(aShare)), otherwise: aShare },
  reputation: {
    initial: aShare,
    decay: aShare,
    boost: aShare,
    penalty: aShare,
    bucket: is.required(is.integer(1)),
  },
  transitive: { decay: aShare, hops: is.required(is.integer(1, 8)) },
  'eigen-trust': { pretrusted: is.required(is.listOf(is.text, 1, 64)) },
};

const aTrustModel: OptionRule = (value, name) => {
  const model = is.oneOf(...Object.keys(TRUST_FIELDS));
  const chosen = (value as { readonly model?: string } | null)?.model ?? '';
  return (
    is.object(value, name) ??
    model(chosen, `${name}.model`) ??
    is.shape({ model, ...TRUST_FIELDS[chosen] })(value, name)
  );
};

/**
 * Validates the `memory` option. `openMemory` checks the fields of `consensus` and `nats` when the
 * fleet starts.
 */
const aFleetMemory = is.shape<FleetMemoryOptions>({
  reranker: aReranker,
  onConflict: is.function,
  consensus: is.object,
  nats: (value, name) => (typeof value === 'string' ? is.text : is.object)(value, name),
  functional: is.listOf(is.string),
  trust: aTrustModel,
  conflicts: (value, name) =>
    is.object(value, name) ??
    rulesProblem(value as Record<string, unknown>)?.replace(/^/, `"${name}": `) ??
    null,
});

/** The validation rule for a source or sink. */
function aTopic(role: 'source' | 'sink'): OptionRule {
  const kinds =
    role === 'source' ? (['kafka', 'nats', 'fleet'] as const) : (['kafka', 'nats'] as const);
  const shape = is.shape<Record<string, unknown>>;
  const common = {
    contract: is.required(aContract),
    name: is.matching(/^[\w-]{1,128}$/, 'at most 128 letters, digits, "-" and "_"'),
  };
  const kafka = is.required(
    shape({ brokers: is.required(is.listOf(is.text, 1)), tls: is.object, sasl: is.object }),
  );
  const nats = is.required((value, name) =>
    (typeof value === 'string' ? is.text : is.object)(value, name),
  );
  const named = is.oneOf('earliest', 'latest');
  const from = is.rule(
    '"earliest", "latest" or a valid Date after 1970',
    (value) => named(value, 'from') === null || (value instanceof Date && value.getTime() >= 0),
  );
  const reading: Record<string, OptionRule> =
    role === 'source' ? { from, decode: is.function, idempotencyField: is.text } : {};
  const rules = {
    kafka: {
      ...reading,
      ...(role === 'sink' && { partitioner: is.oneOf('kafka', 'legacy') }),
      kafka,
      topic: is.required(is.matching(/^[\w.-]{1,249}$/, 'the name of a Kafka topic')),
    },
    nats: { ...reading, nats, subject: is.required(is.matching(/^\S+$/, 'a NATS subject')) },
    fleet: { fleet: is.required(aFleetName), from: named, idempotencyField: is.text },
  };
  return (value, name) => {
    const kind = kinds.find((one) => one in Object(value));
    if (kind === undefined) return `"${name}" must have one of ${kinds.join(', ')}`;
    const problem = shape({ ...common, ...rules[kind] })(value, name);
    const { contract, idempotencyField: field } = value as Source;
    if (problem !== null || field === undefined) return problem;
    if (contract.encrypted?.includes(field) === true) {
      return `"${name}.idempotencyField" cannot be the encrypted field "${field}", because keys are stored unencrypted`;
    }
    const { properties } = contract.schema as { readonly properties?: object };
    return properties === undefined || Object.hasOwn(properties, field)
      ? null
      : `"${name}.idempotencyField" must be a field of ${contract.type}, which has no "${field}"`;
  };
}

/**
 * Copies a source or sink, and makes its connection settings non-enumerable so that logging the
 * definition prints no password.
 */
function copyTopic<T extends object>(topic: T): T {
  const copy = { ...topic };
  for (const key of ['kafka', 'nats']) {
    if (key in copy) Object.defineProperty(copy, key, { enumerable: false });
  }
  return copy;
}

function toMemoryOptions(
  given: FleetMemoryOptions | undefined,
  embeddings: Embeddings | undefined,
): Partial<MemoryOptions> {
  const { conflicts, functional, trust, ...options } = given ?? {};
  const config = {
    ...(conflicts && { conflicts }),
    ...(functional && { functional }),
    ...(trust && { trust }),
  };
  return { ...options, config, ...(embeddings === undefined ? {} : { embeddings }) };
}

function findDefinitionProblems({
  agents,
  inputs,
  outputs,
  timetables,
  flags,
}: FleetDefinition): string[] {
  const plans = agents.map(({ plan }) => plan);
  const problems: string[] = [];
  for (const { name } of plans) {
    if (name.startsWith('skein-')) {
      problems.push(`rename the agent ${name}: names that start with "skein-" are reserved`);
    }
  }
  const contracts = plans.flatMap((plan) => [
    ...plan.inputs,
    ...plan.outputs,
    ...(plan.actions ?? []),
  ]);
  for (const { type, hash } of distinct(plans.flatMap(({ actions = [] }) => actions))) {
    if (contracts.some((one) => one.type === type && one.hash !== hash)) {
      problems.push(`the action ${type} has two different definitions`);
    }
  }
  for (const [i, { name, contract }] of timetables.entries()) {
    if (timetables.findIndex((one) => one.name === name) < i) {
      problems.push(`two schedules are called ${name}: give each a name`);
    }
    if (!plans.some((plan) => includesContract(plan.inputs, contract))) {
      problems.push(`${contract.type} is scheduled, but no agent receives it`);
    }
  }
  for (const [i, { name }] of flags.entries()) {
    if (flags.findIndex((one) => one.name === name) < i) {
      problems.push(`two flags are called ${name}`);
    }
  }
  // The built-in agents are added later, so a fleet of only joined members is not empty.
  if (plans.length + inputs.length + outputs.length === 0) return problems;
  return [...problems, ...findPlanProblems({ agents: plans, inputs, outputs })];
}

function includesContract(contracts: readonly Contract[], { type }: Contract): boolean {
  return contracts.some((one) => one.type === type);
}

function distinct(contracts: readonly Contract[]): readonly Contract[] {
  return contracts.filter(
    (one, i) =>
      contracts.findIndex(({ type, hash }) => type === one.type && hash === one.hash) === i,
  );
}
