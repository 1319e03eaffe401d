/** The output of `skein up`: one line per event, for a person or as JSON. */
import { plural } from '../../../core/kernel/plural.ts';
import { recordText } from '../../../core/structures/plain-names.ts';
import type { FleetDefinition, FleetEvent } from '../../../features/fleet/index.ts';
import type { TicketStatus } from '../../../operations/index.ts';
import type { Problem } from '../../../platform/index.ts';
import { type TraceContext, traceIds } from '../../../core/ports/trace-context.ts';
import { errorLines } from '../../shared/error-text.ts';
import { streamStyle, type Surface } from '../../shared/surface.ts';
import { clean, type Style, table } from '../../shared/terminal.ts';
import { contractShortName } from './running-fleet.ts';

/** Events of the command itself, as opposed to those that the running fleet reports. */
type ProcessEvent =
  | {
      readonly kind: 'started';
      readonly definition: FleetDefinition;
      readonly home: string;
      readonly url: string | null;
      readonly watch: boolean;
    }
  | { readonly kind: 'reloaded'; readonly definition: FleetDefinition }
  | { readonly kind: 'reload-failed'; readonly problem: Problem }
  | { readonly kind: 'draining'; readonly signal: string; readonly timeoutMs: number }
  | { readonly kind: 'stopped'; readonly unfinished: number }
  | { readonly kind: 'unhandled-rejection'; readonly detail: string; readonly stack: string | null }
  | { readonly kind: 'tracing'; readonly detail: string }
  | ({ readonly kind: 'ticket'; readonly repository: string } & TicketStatus)
  | { readonly kind: 'watching' | 'warning'; readonly detail: string }
  | { readonly kind: 'settings'; readonly level: 'info' | 'warn'; readonly detail: string }
  | { readonly kind: 'aborted' };

export type EventLog = (event: FleetEvent | ProcessEvent) => void;

interface Line {
  readonly level: 'info' | 'warn' | 'error';
  readonly message: string;
  readonly fields: object;
}

export function eventLog(surface: Surface, json: boolean): EventLog {
  const style = streamStyle(surface, surface.stdout);
  return (event) => {
    const line = formatEvent(event);
    if (line === null) return;
    const { level, message, fields } = line;
    const time = new Date(surface.now());
    if (json) {
      return surface.stdout.write(
        `${JSON.stringify({ time, level, event: event.kind, message, ...fields })}\n`,
      );
    }
    const text = style.paint(
      level === 'info' ? 'plain' : level === 'warn' ? 'conflict' : 'alarm',
      clean(recordText(message)),
    );
    // Show the stack only for the first attempt and the dead letter. The attempts between would
    // repeat it.
    const error =
      event.kind === 'dead-letter' || (event.kind === 'failed' && event.attempt === 1)
        ? event.error
        : undefined;
    const stack =
      error === undefined
        ? []
        : errorLines(error).map((one) => style.paint('dim', `         ${clean(one)}`));
    const more = event.kind === 'started' ? overview(event, style) : stack;
    surface.stdout.write(
      [`${style.paint('dim', time.toTimeString().slice(0, 8))} ${text}`, ...more, ''].join('\n'),
    );
  };
}

/**
 * Returns the log line for an event, or null for routine events of the system agents (`skein-*`),
 * which are not logged.
 */
function formatEvent(event: Parameters<EventLog>[0]): Line | null {
  const {
    kind: _kind,
    traceparent,
    tracestate: _state,
    ...rest
  }: TraceContext & { readonly kind: string } = event;
  const all = { ...rest, ...traceIds(traceparent) };
  const line = (level: Line['level'], message: string, fields: object = all): Line => ({
    level,
    message,
    fields,
  });
  switch (event.kind) {
    case 'started': {
      const { definition, home, url } = event;
      return line('info', `the fleet ${definition.name} is up`, {
        ...fleetOutline(definition),
        home,
        url,
        pid: process.pid,
      });
    }
    case 'reloaded':
      return line(
        'info',
        `reloaded the fleet ${event.definition.name}`,
        fleetOutline(event.definition),
      );
    case 'reload-failed':
      return line(
        'error',
        `the previous version keeps running: ${[event.problem.what, ...event.problem.details].join('; ')}`,
        {},
      );
    case 'draining':
      return line(
        'info',
        `${event.signal}: running handlers have ${event.timeoutMs / 1000} s to finish; a second signal stops now`,
      );
    case 'stopped':
      return event.unfinished === 0
        ? line('info', 'stopped')
        : line(
            'warn',
            `stopped, and aborted ${plural(event.unfinished, 'handler')}; unfinished messages resume at the next start`,
          );
    case 'aborted':
      return line('warn', 'stopped without draining; unfinished messages resume at the next start');
    case 'unhandled-rejection':
      return line('error', `a promise that nothing awaits was rejected: ${event.detail}`);
    case 'crashed':
      return line('error', event.detail);
    case 'watching':
      return line('info', event.detail);
    case 'ticket': {
      const { repository, ticket, state, summary, detail, run, pullRequest } = event;
      const where = [
        ...(run === null ? [] : [`run ${run}`]),
        ...(pullRequest === null ? [] : [pullRequest]),
      ].join(', ');
      const text = `${repository} ${ticket}: ${summary}${where === '' ? '' : ` (${where})`}${detail === '' ? '' : `: ${detail}`}`;
      return line(
        ['working', 'blocked', 'in-review', 'merged', 'stopped'].includes(state) ? 'info' : 'warn',
        text,
      );
    }
    case 'warning':
    case 'disk-full':
    case 'mesh':
    case 'tracing':
      return line('warn', event.detail);
    case 'settings':
    case 'topic':
      return line(event.level, event.detail);
    case 'cluster': {
      const { level, detail, change, node, host } = event;
      return line(level, detail, { change, node, host });
    }
    case 'output':
      return line(
        'info',
        `output ${event.number}: ${contractShortName(event.type)} ${event.correlation}`,
      );
    case 'alert':
      return line(
        event.alert.state === 'resolved'
          ? 'info'
          : event.alert.rule === 'store-failing'
            ? 'error'
            : 'warn',
        `alert ${event.alert.rule} ${event.alert.state}: ${event.alert.detail}`,
      );
    case 'approval': {
      const { id, type, reason, correlation } = event.request;
      return line(
        'warn',
        `${contractShortName(type)} needs approval (${reason}): skein approve ${id}`,
        {
          id,
          type,
          reason,
          correlation,
        },
      );
    }
    case 'breaker-opened':
      return line(
        'warn',
        `${event.agent}: the circuit breaker is open, so its failed messages are retried slowly: ${event.detail}`,
      );
    case 'breaker-closed':
      return line('info', `${event.agent}: the circuit breaker is closed`);
    default: {
      const { kind, agent, type, correlation, attempt, detail, step } = event;
      const level =
        kind === 'dead-letter'
          ? 'error'
          : ['failed', 'paused', 'signal-discarded', 'duplicate', 'too-late'].includes(kind)
            ? 'warn'
            : 'info';
      if (level === 'info' && agent.startsWith('skein-')) return null;
      const what =
        kind === 'failed'
          ? `failed attempt ${attempt}`
          : kind === 'dead-letter'
            ? 'is a dead letter (skein dlq)'
            : kind;
      return line(
        level,
        `${agent}: ${contractShortName(type)} ${correlation} ${what}${step === undefined ? '' : ` at ${JSON.stringify(step)}`}${detail === undefined ? '' : `: ${detail}`}`,
      );
    }
  }
}

/**
 * The fleet's structure as JSON fields. `offers` are the contracts that its agents answer for
 * callers, and `timetables` are its cron schedules.
 */
function fleetOutline({
  name,
  agents,
  inputs,
  offers,
  outputs,
  timetables,
}: FleetDefinition): object {
  const types = (contracts: typeof inputs): string[] => contracts.map(({ type }) => type);
  return {
    fleet: name,
    agents: agents.map(({ plan }) => plan.name),
    inputs: types(inputs),
    offers: types(offers),
    outputs: types(outputs),
    schedules: timetables.map((one) => ({
      name: one.name,
      cron: one.cron,
      timeZone: one.timeZone,
    })),
  };
}

/**
 * The table that is printed at startup. An agent's `takes` and `says` are the contracts that it
 * receives and emits. `actions` are those that it performs as a member of a mesh.
 */
function overview(
  { definition, home, url, watch }: Extract<ProcessEvent, { kind: 'started' }>,
  style: Style,
): string[] {
  const { agents, inputs, offers, timetables } = definition;
  const names = (contracts: typeof inputs): string => contracts.map(({ name }) => name).join(', ');
  // A contract that several agents offer can only be gathered, unless they are shards.
  const canSend = ({ type }: (typeof inputs)[number]): boolean =>
    agents.filter(
      ({ plan }) =>
        plan.isShard !== true && (plan.offers ?? []).some((offer) => offer.type === type),
    ).length < 2;
  const first = [...inputs, ...offers].find(canSend);
  const rows = [
    ...agents.map(({ plan: { name, outputs, actions }, plan }) => [
      'agent',
      `${name}: ${actions === undefined ? names(plan.inputs) : `acts on ${names(actions)}`}${outputs.length > 0 ? ` -> ${names(outputs)}` : ''}`,
    ]),
    ...timetables.map(({ contract, cron, timeZone }) => [
      'schedule',
      `${contract.name}: ${cron} (${timeZone})`,
    ]),
    ['state', home],
    ...(url === null ? [] : [['health', `${url}/readyz`]]),
    ...(watch ? [['watch', 'reloads when you save']] : []),
    ...(first === undefined ? [] : [['try', `skein send ${first.name} '{...}' --wait`]]),
  ];
  return [
    '',
    ...table(
      style,
      rows.map(([label, text]) => [{ text: label!, tone: 'dim' }, { text: clean(text!) }]),
      [1],
    ),
    '',
  ];
}
