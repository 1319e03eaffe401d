/** What the views of fleets share. */
import { Badge, formatDollars, formatDuration, link, Notice, path, type Tone, type View, whole } from '../ui.ts';

export interface Spend {
  readonly tokens: number;
  readonly usd: number;
}

export interface Budget {
  readonly limit: (Partial<Spend> & { readonly perMs?: number }) | null;
  readonly used: Spend;
  readonly total: Spend;
  readonly exhausted: boolean;
  readonly resumesAt: number | null;
}

/** Of a fleet, or of one of its agents. */
export interface Counts extends Readonly<Record<'queued' | 'running' | 'waiting' | 'approval' | 'completed' | 'failed', number>> {
  readonly name: string;
  readonly budget: Budget | null;
}

export interface FleetRow extends Counts {
  readonly kind: 'fleet' | 'flow' | 'cluster';
  readonly state: string;
}

export type Tally = Readonly<Record<'attempts' | 'failed' | 'late', number>>;

export interface Agent extends Counts, Readonly<Record<'p50Ms' | 'p95Ms' | 'sloMs', number | null>> {
  readonly inputs: readonly string[];
  readonly outputs: readonly string[];
  readonly canary: {
    readonly version: string;
    readonly state: string;
    readonly percent: number;
    readonly reason: string;
    readonly stable: Tally;
    readonly candidate: Tally;
  } | null;
}

export interface Node extends Readonly<Record<'name' | 'state' | 'machine', string>> {
  readonly labels: readonly string[];
  readonly startedAt: number;
}

export interface Partition extends Readonly<Record<'open' | 'deadLetters', number | null>> {
  readonly name: string;
  readonly node: string | null;
}

export interface Fleet extends FleetRow, Readonly<Record<'inputs' | 'outputs' | 'notes', readonly string[]>> {
  readonly readAt: number;
  readonly agents: readonly Agent[];
  readonly nodes: readonly Node[];
  readonly partitions: readonly Partition[];
}

const TONES: readonly (readonly [Tone, RegExp])[] = [
  ['ok', /^(completed|approved|promoted|up|active)$/],
  ['busy', /^(running|trying|starting|retried)$/],
  ['review', /^(approval|held|draining|frozen|reducing|overloaded|interrupted|timed-out)$/],
  ['bad', /^(failed|refused|rejected|unknown|dead|rolled-back|unresponsive)$|halted$/],
];

export function toneOf(state: string): Tone {
  return TONES.find(([, states]) => states.test(state))?.[0] ?? 'idle';
}

export function badge(state: string, tone = toneOf(state)): View {
  return <Badge tone={tone}>{state === 'approval' ? 'held for approval' : state.replace('-', ' ')}</Badge>;
}

export function fleetBadge(state: string): View {
  return badge(state, state === 'running' ? 'ok' : undefined);
}

export function notices(notes: readonly string[] = []): View[] {
  return notes.map((note) => <Notice tone="review">{note}</Notice>);
}

/** `ticket` for `shop.event.ticket.v1`. */
export function shortType(type: string): string {
  return /^[^.]+\.[^.]+\.([^.]+)\.v\d+$/.exec(type)?.[1] ?? type;
}

export function messageLink(fleet: string, id: string): string {
  return link(path`/fleets/${fleet}/messages/${id}`);
}

export const count = (value: number | null): string => (value === null ? '–' : whole(value));
export const duration = (ms: number | null): string => (ms === null ? '–' : formatDuration(ms));
export const cost = ({ budget }: Counts): string => formatDollars(budget?.total.usd ?? 0);

/** Why messages cannot be sent, signalled or cancelled from here. */
export function whyUnreachable(fleet: FleetRow | undefined): string | false {
  if (fleet?.kind === 'flow') return 'Only the program that opened a flow can do this.';
  return fleet?.state === 'stopped' && 'The fleet is stopped. Start it with skein up.';
}
