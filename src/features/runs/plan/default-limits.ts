/**
 * The default resource limits of a run, and helpers that merge and compare limits. Resource limits
 * (`Allowances`) come in three groups: `all` limits the run as a whole, `each` limits every attempt
 * of an agent, and `agents` holds limits for agents by name.
 */
import { availableParallelism, totalmem } from 'node:os';
import type { work } from '../contracts/index.ts';

/** A limit that was raised. `to` is null if the limit was removed. */
export interface RaisedLimit {
  /**
   * The limit's name, such as `costMax`, `all.tokens`, `each.memory` or `claude.cost`. Money is in
   * millionths, memory in bytes.
   */
  readonly what: string;
  readonly from: number;
  readonly to: number | null;
}

/** Resource limits of a run. A limit that is left out keeps its previous value or its default. */
export interface Allowances {
  /** For the whole run. */
  readonly all: work.Allowance;
  /** For each attempt. */
  readonly each: work.Allowance;
  /** For all attempts of a named agent together. */
  readonly agents: readonly work.AgentAllowance[];
}

const COST = 20_000_000; // 20 USD, in millionths: caps what a mistake can cost
const TOKENS = 100_000_000; // includes cache reads; enough for about ten long agent sessions
const TOKENS_EACH = 30_000_000;
const PROCESSES = 2_048; // a test runner with its workers starts a few hundred
const FILES = 65_536;
// The measured memory use of a coding agent with its tools.
const AGENT_MEMORY_BYTES = 1.5 * 1024 ** 3;
const AGENTS_PER_CORE = 2; // an agent mostly waits for its model

/**
 * The default daily budget of the commands that start runs without a person: `watch`, `mcp --run`
 * and `a2a`.
 */
export const UNATTENDED_DAILY_USD = 20;

export const NO_ALLOWANCES: Allowances = { all: {}, each: {}, agents: [] };

/**
 * The default limits for this machine. If the user set a cost limit (`costMax`), the default cost
 * limit is left out.
 */
export function defaultAllowances(
  costMax: number | null,
): Required<Pick<work.Limits, 'all' | 'each'>> {
  const memory = usableMemory();
  return {
    all: {
      ...(costMax === null ? { cost: COST } : {}),
      tokens: TOKENS,
      memory,
      processes: PROCESSES,
      files: FILES,
    },
    each: {
      tokens: TOKENS_EACH,
      memory: Math.floor(memory / 2),
      processes: PROCESSES / 2,
      files: FILES / 2,
    },
  };
}

/** How many agents and checks a machine runs at once by default. */
export function defaultConcurrency(
  cores: number = availableParallelism(),
  memoryBytes: number = usableMemory(),
): Pick<work.Limits, 'agentsMax' | 'checksMax'> {
  return {
    agentsMax: Math.max(
      1,
      Math.min(AGENTS_PER_CORE * cores, Math.floor(memoryBytes / AGENT_MEMORY_BYTES)),
    ),
    checksMax: Math.max(1, Math.floor(cores / 2)),
  };
}

/**
 * Four fifths of the memory of the machine, or of the container. Free memory says little, because
 * macOS fills it with caches.
 */
function usableMemory(): number {
  const constrained = process.constrainedMemory();
  return Math.floor(0.8 * Math.min(totalmem(), constrained > 0 ? constrained : Infinity));
}

/**
 * Returns the limits that `after` raises or removes, compared with `before`. The daily budget is
 * not the run's own limit.
 */
export function raisedLimits(before: work.Limits, after: work.Limits): readonly RaisedLimit[] {
  const flattenLimits = ({
    each,
    all,
    agents = [],
    day: _day,
    ...plain
  }: work.Limits): [string, number | null][] => [
    ...Object.entries(plain).flatMap(([what, max]): [string, number | null][] =>
      typeof max === 'boolean' ? [] : [[what, max]],
    ),
    ...Object.entries(each ?? {}).map(([what, max]): [string, number] => [`each.${what}`, max]),
    // `costMax` replaces the default `all.cost`, so both are compared under one name.
    ...Object.entries(all ?? {}).map(([what, max]): [string, number] => [
      what === 'cost' ? 'costMax' : `all.${what}`,
      max,
    ]),
    ...agents.flatMap(({ name, ...own }) =>
      Object.entries(own).map(([what, max]): [string, number] => [`${name}.${what}`, max]),
    ),
  ];
  const current = new Map(flattenLimits(after).filter(([, max]) => max !== null));
  return flattenLimits(before).flatMap(([what, from]) => {
    const to = current.get(what) ?? null;
    return from !== null && (to ?? Infinity) > from ? [{ what, from, to }] : [];
  });
}

/**
 * Applies newly requested limits on top of the previous ones. An explicit `costMax` removes
 * `all.cost`.
 */
export function mergeAllowances(
  before: Pick<work.Limits, 'all' | 'each' | 'agents'>,
  requested: Allowances,
  costMax: number | null,
): Pick<work.Limits, 'all' | 'each' | 'agents'> {
  const { cost, ...all } = { ...before.all, ...requested.all };
  const names = new Set([...(before.agents ?? []), ...requested.agents].map(({ name }) => name));
  const findAgent = (
    list: readonly work.AgentAllowance[] | undefined,
    name: string,
  ): work.AgentAllowance | undefined => list?.find((each) => each.name === name);
  return {
    all: { ...all, ...(cost === undefined || costMax !== null ? {} : { cost }) },
    each: { ...before.each, ...requested.each },
    agents: [...names].map((name) => ({
      ...findAgent(before.agents, name),
      ...findAgent(requested.agents, name),
      name,
    })),
  };
}
