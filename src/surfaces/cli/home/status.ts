/**
 * Renders the part of `skein status` about fleets, flows, memories and other hosts. A fleet's
 * memory is listed only beside other memories, under the fleet's name.
 */
import type { FleetVitals } from '../../../features/fleet/index.ts';
import { FLOW_HOST, owningFleet } from '../../../operations/host-names.ts';
import type { Attention, HostRow, HostsStatus } from '../../../operations/index.ts';
import { bytes, type Cell, clean, type Style, symbol, table } from '../../shared/terminal.ts';
import { agentTable, flowTable } from '../commands/flow.ts';
import { scheduleTable } from '../fleet/schedule-table.ts';

/**
 * Hosts are identified by their ledger name. For a flow, that is the prefix `FLOW_HOST` followed by
 * the flow's name. `flows` includes the fleets, and `fleets` has their names. `hasWaitingTasks`
 * means that something else needs attention.
 */
export function hostsText(status: HostsStatus, style: Style, hasWaitingTasks = false): string[] {
  const { attention, flows, fleets, hosts } = status;
  const isStandalone = ({ ledger }: { readonly ledger: string }): boolean =>
    owningFleet(ledger, fleets) === null;
  const memories = status.memories.some(isStandalone) ? status.memories : [];
  const shown = new Set([
    ...memories.map(({ ledger }) => ledger),
    ...flows.map(({ name }) => FLOW_HOST + name),
  ]);
  const others = hosts.filter(({ name }) => !shown.has(name) && isStandalone({ ledger: name }));
  const section = (title: string, rows: readonly Cell[][]): string[] =>
    rows.length === 0 ? [] : [style.paint('strong', title), ...table(style, rows, [0])];
  // "Nothing needs attention" is about agents that keep running, and would contradict a list of
  // waiting tasks.
  const isQuiet = hasWaitingTasks || flows.length + others.length === 0;
  const findHost = (ledger: string): HostRow => hosts.find(({ name }) => name === ledger)!;
  return [
    isQuiet && attention.length === 0 ? [] : attentionLines(attention, fleets, style),
    flows.length === 0 ? [] : flowTable(flows, style, fleets),
    flows.length === 1 ? agentTable(flows[0]!, style) : [],
    connectorLines(status.vitals, style),
    scheduleLines(status.vitals, style),
    section(
      'stores',
      Array.from(status.vitals, ([name, { storeBytes }]) => [
        { text: name },
        { text: bytes(storeBytes) },
      ]),
    ),
    section(
      'memories',
      memories.map(({ host, ledger }) =>
        hostCells(owningFleet(ledger, fleets) ?? host ?? 'default', findHost(ledger)),
      ),
    ),
    section(
      'other hosts',
      others.map((row) => hostCells(row.name, row)),
    ),
  ]
    .filter((lines) => lines.length > 0)
    .flatMap((lines, i) => (i === 0 ? lines : ['', ...lines]));
}

/** Lists what needs attention. Identical reports from several hosts of one fleet are shown once. */
export function attentionLines(
  attention: readonly Attention[],
  fleets: readonly string[],
  style: Style,
): string[] {
  if (attention.length === 0) return ['nothing needs attention'];
  // A halt scope is written `fleet/NAME` for a plain flow too. Show it as `flow/NAME` if NAME is
  // not a fleet.
  const relabelFlowScopes = (text: string): string =>
    text.replaceAll(
      /(?<=\s)fleet\/([^\s/:]+)(?=[\s:]|$)/g,
      (_, name: string) => `${fleets.includes(name) ? 'fleet' : 'flow'}/${name}`,
    );
  const entries = attention.map(({ kind, subject, what, next }) => {
    const fleet = owningFleet(subject, fleets);
    const owner = fleet === null ? subject.replace(FLOW_HOST, 'flow ') : `fleet ${fleet}`;
    // An alert starts with the name of its rule, which `next` has too, as the section of the
    // runbook.
    const plain = kind === 'alert' ? what.replace(/^[a-z-]+: /, '') : what;
    const line =
      kind === 'halt' ? relabelFlowScopes(what) : subject === '' ? plain : `${owner}: ${plain}`;
    return [
      style.paint('alarm', `  ${symbol(style, 'open')} ${clean(line)}`),
      ...(next === ''
        ? []
        : [`    ${style.paint('dim', 'next:')}  ${clean(relabelFlowScopes(next))}`]),
    ];
  });
  return [
    style.paint('strong', 'needs attention'),
    ...[...new Map(entries.map((one) => [one.join(), one])).values()].flat(),
  ];
}

/** The sources and sinks of these fleets. */
export function connectorLines(vitals: ReadonlyMap<string, FleetVitals>, style: Style): string[] {
  const rows = [...vitals].flatMap(([fleet, { connectors }]) =>
    connectors.map(({ role, topic, lag, failing }): Cell[] => [
      { text: clean(`${vitals.size > 1 ? `${fleet}: ` : ''}${role} ${topic}`) },
      { text: String(lag ?? 'unknown') },
      failing ? { text: 'failing', tone: 'alarm' } : { text: 'ok' },
    ]),
  );
  const head = ['sources and sinks', 'lag', 'state'].map((text): Cell => ({ text, tone: 'dim' }));
  return rows.length === 0 ? [] : table(style, [head, ...rows], [0], 0);
}

/** The first schedules of each of these fleets. */
export function scheduleLines(vitals: ReadonlyMap<string, FleetVitals>, style: Style): string[] {
  const groups = Array.from(
    vitals,
    ([fleet, { schedules: { total, items } = { total: 0, items: [] } }]) => ({
      prefix: vitals.size > 1 ? `${fleet}: ` : '',
      items,
      more: total - items.length,
    }),
  );
  return scheduleTable(style, groups);
}

function hostCells(name: string, { state, pid, asOf }: HostRow): Cell[] {
  const tone = state === 'running' ? 'plain' : state === 'stopped' ? 'dim' : 'alarm';
  return [
    { text: clean(name) },
    { text: state, tone },
    { text: pid === null ? `as of ${asOf}` : `process ${pid}`, tone: 'dim' },
  ];
}
