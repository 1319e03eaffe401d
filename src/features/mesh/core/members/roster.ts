/** The members of one sector: who they are, how long each takes to prepare, and which are quarantined. */
import { naturalExp, naturalLog } from '../../../../core/kernel/index.ts';
import { clampLog, quantileStep } from '../estimator.ts';
import type { HostResult } from './messages.ts';
import type { MemberSelection, MemberSpec } from './types.ts';

export const FAULTS_BEFORE_QUARANTINE = 3;
/** The share of members that should be prepared within their lead. */
const TAU = 0.99;
/** Added before ratios are taken, so that scheduling noise on a very short `prepare` does not lengthen the lead of a long one. */
const NOISE_MS = 20;
const PRIOR_RATIO = 1.3;
const LEVEL_GAIN = 0.3;
const NO_LABELS = Object.freeze({});

export interface Member {
  readonly name: string;
  readonly host: string;
  readonly actions: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
  /** For each action, its usual prepare time; NaN until it has been measured. */
  readonly measuredMs: number[];
  declaredMs: number | undefined;
  /** Since its last commit. */
  faults: number;
}

export function isQuarantined(member: Member): boolean {
  return member.faults >= FAULTS_BEFORE_QUARANTINE;
}

/**
 * Members whose usual times for an action are within a factor of e. A stall of 100 ms triples a short `prepare` and hardly changes a
 * long one, so they must not share a ratio.
 */
function groupOf(action: string, usualMs: number): string {
  return `${Math.floor(naturalLog(usualMs + NOISE_MS))} ${action}`;
}

export class Roster {
  readonly #members = new Map<string, Member>();
  /** By `groupOf`, the tracked quantile of log(measured / usual), which the members of a group share. */
  readonly #spreads = new Map<string, { logRatio: number; samples: number }>();

  /** False if the name is taken. */
  join(host: string, { name, actions, labels = NO_LABELS, prepareMs }: MemberSpec): boolean {
    if (this.#members.has(name)) return false;
    const measuredMs = actions.map(() => Number.NaN);
    this.#members.set(name, { name, host, actions, labels, measuredMs, declaredMs: prepareMs, faults: 0 });
    return true;
  }

  leave(host: string, name: string): void {
    if (this.#members.get(name)?.host === host) this.#members.delete(name);
  }

  removeHost(host: string): void {
    for (const name of this.#members.keys()) this.leave(host, name);
  }

  select({ action, members, labels = NO_LABELS }: MemberSelection): Member[] {
    const wanted = Object.entries(labels);
    const named =
      members === undefined
        ? [...this.#members.values()]
        : [...new Set(members)].flatMap((name) => this.#members.get(name) ?? []);
    return named.filter(
      (member) =>
        (action === undefined || member.actions.includes(action)) && wanted.every(([key, value]) => member.labels[key] === value),
    );
  }

  /** How long before it must be prepared each member starts; null if nothing is known. */
  leadsMs(members: readonly Member[], action: string): (number | null)[] {
    return members.map((member) => {
      const measuredMs = member.measuredMs[member.actions.indexOf(action)]!;
      const usualMs = Number.isNaN(measuredMs) ? member.declaredMs : measuredMs;
      if (usualMs === undefined) return null;
      const spread = this.#spreads.get(groupOf(action, usualMs));
      const ratio = spread === undefined ? PRIOR_RATIO : naturalExp(spread.logRatio);
      return Math.ceil((usualMs + NOISE_MS) * ratio - NOISE_MS);
    });
  }

  /** Learns from a member's report. True if that quarantines it. */
  observe(member: Member, action: string, result: HostResult): boolean {
    const index = member.actions.indexOf(action);
    if (result.prepareMs !== undefined)
      member.measuredMs[index] = this.#learn(action, member.measuredMs[index]!, result.prepareMs);
    else if (result.fault === 'hung') {
      // The estimate was wrong, so next time the member starts at once.
      member.measuredMs[index] = Number.NaN;
      member.declaredMs = undefined;
    }
    if (isQuarantined(member)) return false;
    if (result.outcome === 'committed') member.faults = 0;
    else if (result.fault !== undefined) member.faults += 1;
    return isQuarantined(member);
  }

  /** Returns the member's new usual time. */
  #learn(action: string, usualMs: number, sampleMs: number): number {
    if (Number.isNaN(usualMs)) return sampleMs;
    const group = groupOf(action, usualMs);
    const residual = naturalLog((sampleMs + NOISE_MS) / (usualMs + NOISE_MS));
    const spread = this.#spreads.get(group) ?? { logRatio: naturalLog(PRIOR_RATIO), samples: 0 };
    this.#spreads.set(group, spread);
    const step = Math.max(0.02, 1 / (10 + spread.samples++ / 10));
    spread.logRatio = Math.max(0, clampLog(spread.logRatio + quantileStep(TAU, residual <= spread.logRatio, step), 3));
    // Starting late costs more than starting early, so a slower sample is followed faster.
    const gain = residual > spread.logRatio ? 2 * LEVEL_GAIN : LEVEL_GAIN;
    return Math.max(0, (usualMs + NOISE_MS) * naturalExp(gain * clampLog(residual, 4)) - NOISE_MS);
  }
}
