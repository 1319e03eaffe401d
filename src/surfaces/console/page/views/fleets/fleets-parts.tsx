/** The types, badges, links and formatters that the console's views of fleets share. */
import { withDisplayNames } from '../../../../../core/structures/plain-names.ts';
import {
  Badge,
  formatDuration,
  link,
  Notice,
  path,
  type Schema,
  type Tone,
  type View,
  formatInteger,
} from '../../ui.ts';

export type FleetRow = Schema<'FleetRow'>;
export type Fleet = Schema<'FleetDetail'>;
export type Agent = Schema<'FleetAgent'>;
/** The message counts of a fleet, or of one of its agents. */
export type Counts = Omit<FleetRow, 'kind' | 'state'>;
export type CountedState = Exclude<keyof Counts, 'name' | 'budget' | 'everFailed'>;

const TONES: readonly (readonly [Tone, RegExp])[] = [
  ['ok', /^(completed|approved|promoted|up|active)$/],
  ['busy', /^(running|trying|starting|retried)$/],
  ['review', /^(approval|held|draining|frozen|reducing|overloaded|interrupted|timed-out)$/],
  ['bad', /^(failed|refused|rejected|unknown|dead|rolled-back|unresponsive)$|halted$/],
];

export function stateTone(state: string): Tone {
  return TONES.find(([, states]) => states.test(state))?.[0] ?? 'idle';
}

export function badge(state: string, tone = stateTone(state)): View {
  return (
    <Badge tone={tone}>
      {state === 'approval' ? 'held for approval' : state.replace('-', ' ')}
    </Badge>
  );
}

export function fleetBadge(state: string): View {
  return badge(state, state === 'running' ? 'ok' : undefined);
}

export function notices(notes: readonly string[] = []): View[] {
  return notes.map((note) => <Notice tone="review">{withDisplayNames(note)}</Notice>);
}

/** The name within a contract type, such as `ticket` for `shop.event.ticket.v1`. */
export function shortType(type: string): string {
  return /^[^.]+\.[^.]+\.([^.]+)\.v\d+$/.exec(type)?.[1] ?? type;
}

export function messageLink(fleet: string, id: string): string {
  return link(path`/fleets/${fleet}/messages/${id}`);
}

/** A link to the fleet's messages, filtered by state and agent. */
export function messagesLink(
  fleet: string,
  filter: { readonly state?: CountedState; readonly agent?: string | undefined } = {},
): string {
  return link(path`/fleets/${fleet}`, { tab: 'messages', ...filter });
}

export const count = (value: number | null): string =>
  value === null ? '–' : formatInteger(value);
export const duration = (ms: number | null): string => (ms === null ? '–' : formatDuration(ms));

/** Why the console cannot send, signal or cancel messages of this fleet, or false if it can. */
export function whyUnreachable(fleet: FleetRow | undefined): string | false {
  if (fleet?.kind === 'flow') return 'Only the program that opened a flow can do this.';
  return fleet?.state === 'stopped' && 'The fleet is stopped. Start it with skein up.';
}
