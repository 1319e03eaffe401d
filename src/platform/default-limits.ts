/** Limits that hold where nobody said any: what a run, and each attempt in it, may use on this machine. */
import { totalmem } from 'node:os';
import type { work } from '../core/contracts/index.ts';
import type { Allowances, RaisedLimit } from './types.ts';

const COST = 20_000_000; // 20 USD of known cost: an evening's mistake, not a month's
const TOKENS = 100_000_000; // with what is read again from caches, some ten long sessions
const TOKENS_EACH = 30_000_000;
const PROCESSES = 2_048; // a test runner with its workers starts some hundred
const FILES = 65_536;

export const NOTHING_SAID: Allowances = { all: {}, each: {}, agents: [] };

/** `costMax`: a cap that was asked for takes the place of the usual one. */
export function usualAllowances(costMax: number | null): Required<Pick<work.Limits, 'all' | 'each'>> {
  // What a container has, where it has less than the machine.
  const constrained = process.constrainedMemory();
  const memory = Math.floor(0.8 * Math.min(totalmem(), constrained > 0 ? constrained : Infinity));
  return {
    all: { ...(costMax === null ? { cost: COST } : {}), tokens: TOKENS, memory, processes: PROCESSES, files: FILES },
    each: { tokens: TOKENS_EACH, memory: Math.floor(memory / 2), processes: PROCESSES / 2, files: FILES / 2 },
  };
}

/** The limits that are higher than before, or gone. */
export function raisedLimits(before: work.Limits, after: work.Limits): readonly RaisedLimit[] {
  const amounts = ({ each, all, agents = [], ...plain }: work.Limits): [string, number | null][] => [
    ...Object.entries(plain).flatMap(([what, max]): [string, number | null][] => (typeof max === 'boolean' ? [] : [[what, max]])),
    ...Object.entries(each ?? {}).map(([what, max]): [string, number] => [`each.${what}`, max]),
    // The usual cap on money gives way to one that was asked for.
    ...Object.entries(all ?? {}).map(([what, max]): [string, number] => [what === 'cost' ? 'costMax' : `all.${what}`, max]),
    ...agents.flatMap(({ name, ...own }) => Object.entries(own).map(([what, max]): [string, number] => [`${name}.${what}`, max])),
  ];
  const now = new Map(amounts(after).filter(([, max]) => max !== null));
  return amounts(before).flatMap(([what, from]) => {
    const to = now.get(what) ?? null;
    return from !== null && (to ?? Infinity) > from ? [{ what, from, to }] : [];
  });
}

/** What was said now, over what held before. */
export function changedAllowances(
  before: Pick<work.Limits, 'all' | 'each' | 'agents'>,
  said: Allowances,
  costMax: number | null,
): Pick<work.Limits, 'all' | 'each' | 'agents'> {
  const { cost, ...all } = { ...before.all, ...said.all };
  const names = new Set([...(before.agents ?? []), ...said.agents].map(({ name }) => name));
  const of = (list: readonly work.AgentAllowance[] | undefined, name: string): work.AgentAllowance | undefined =>
    list?.find((each) => each.name === name);
  return {
    all: { ...all, ...(cost === undefined || costMax !== null ? {} : { cost }) },
    each: { ...before.each, ...said.each },
    agents: [...names].map((name) => ({ ...of(before.agents, name), ...of(said.agents, name), name })),
  };
}
