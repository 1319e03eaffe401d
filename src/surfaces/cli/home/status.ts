/** The part of `skein status` about fleets, flows, shards, memories and other hosts. */
import { readShards } from '../../../features/shards/inspect.ts';
import type { StoredHost } from '../../../platform/home-hosts.ts';
import type { HaltRow } from '../../../platform/index.ts';
import type { Attention } from '../../shared/attention.ts';
import { endOf, haltWords } from '../../shared/summary.ts';
import { type Cell, clean, type Style, symbol, table } from '../../shared/terminal.ts';
import { agentTable, documentOf, flowTable } from '../commands/flow.ts';
import { shardLines } from '../shards/text.ts';
import { type HostRow, overviewOf } from './overview.ts';

export interface HomeStatus {
  /** Fields of the JSON document. */
  readonly fields: object;
  readonly lines: (style: Style) => readonly string[];
}

export async function homeStatus(
  home: string,
  listed: { readonly hosts: readonly StoredHost[]; readonly unreadable: readonly string[] },
  halts: readonly HaltRow[],
): Promise<HomeStatus> {
  const overview = await overviewOf(home, listed.hosts, listed.unreadable);
  const { flows, hosts } = overview;
  const attention = [
    ...halts.map((halt): Attention => ({ kind: 'halt', subject: halt.id, what: haltWords(halt), next: endOf(halt) })),
    ...overview.attention,
  ];
  const memories = overview.memories.map(({ host, ledger, pid, isEncrypted }) => ({ host, ledger, pid, encrypted: isEncrypted }));
  const read = await readShards(home);
  const shards = read.shards.filter(({ address }) => listed.hosts.some(({ realm, id }) => address === `host:${realm}/${id}`));
  const ofShards = listed.hosts.filter(({ realm, id }) => shards.some(({ address }) => address === `host:${realm}/${id}`));
  const health = shards.length === read.shards.length ? read.health : [];
  const shown = new Set([
    ...ofShards.map(({ label }) => label),
    ...flows.map(({ name }) => `host/flow/${name}`),
    ...memories.map(({ ledger }) => ledger),
  ]);
  const others = hosts.filter(({ name }) => !shown.has(name));
  const rowOf = (ledger: string): HostRow => hosts.find(({ name }) => name === ledger)!;
  return {
    fields: { home, attention, flows: flows.map(documentOf), shards, memories, hosts },
    lines: (style) =>
      [
        attention.length === 0 ? ['nothing needs attention'] : attentionLines(attention, style),
        flows.length === 0 ? [] : flowTable(flows, style),
        flows.length === 1 ? agentTable(flows[0]!, style) : [],
        shards.length === 0 ? [] : shardLines({ shards, health, unreadable: [] }, style),
        section(
          'memories',
          memories.map(({ host, ledger }) => hostCells(host ?? 'default', rowOf(ledger))),
          style,
        ),
        section(
          'other hosts',
          others.map((row) => hostCells(row.name, row)),
          style,
        ),
      ].flatMap((lines, i) => (i === 0 || lines.length === 0 ? lines : ['', ...lines])),
  };
}

export function attentionLines(attention: readonly Attention[], style: Style): string[] {
  return [
    style.paint('strong', 'needs attention'),
    ...attention.flatMap(({ kind, subject, what, next }) => [
      style.paint(
        'alarm',
        `  ${symbol(style, 'open')} ${clean(kind === 'halt' || subject === '' ? what : `${subject}: ${what}`)}`,
      ),
      ...(next === '' ? [] : [`    ${style.paint('dim', 'next:')}  ${clean(next)}`]),
    ]),
  ];
}

function hostCells(name: string, { state, pid, asOf }: HostRow): Cell[] {
  const tone = state === 'running' ? 'plain' : state === 'stopped' ? 'dim' : 'alarm';
  return [{ text: clean(name) }, { text: state, tone }, { text: pid === null ? `as of ${asOf}` : `process ${pid}`, tone: 'dim' }];
}

function section(title: string, rows: readonly Cell[][], style: Style): string[] {
  return rows.length === 0 ? [] : [style.paint('strong', title), ...table(style, rows, [0])];
}
