/**
 * The routes that list the ledgers, search one, and read an entry with its inclusion proof (the
 * Merkle path that shows that the entry is part of the ledger).
 */
import { truncateAfter } from '../../../core/kernel/truncate.ts';
import { listLedgers } from '../../../operations/index.ts';
import {
  parseEntryBody,
  formatEntry,
  type LedgerSource,
  type ReadEntry,
  readEntry,
} from '../../../operations/ledger/index.ts';
import { SkeinError } from '../../../core/kernel/index.ts';
import { Type } from '../../../core/protocol/index.ts';
import { LEDGER_KINDS } from '../../../core/protocol/ledger.ts';
import type { ApiContext } from '../context.ts';
import { notFound } from '../errors.ts';
import { PAGE, Page, paginate } from '../pagination.ts';
import { type Route, route } from '../route.ts';
import { ScannedPage, scanPage, Text } from './ledger-sources.ts';

const SUMMARY_CHARS = 300;
const ledger = Type.String({ description: 'A name such as run/12 or host/flow/shop' });
const Entry = Type.Object(
  {
    index: Type.Integer(),
    kind: Type.String(),
    at: Type.Number(),
    cause: Text,
    summary: Type.String({ description: `Ends with … after ${SUMMARY_CHARS} characters` }),
  },
  { title: 'LedgerEntry' },
);

export const LEDGER_ROUTES: readonly Route[] = [
  route({
    id: 'listLedgers',
    method: 'GET',
    path: '/ledgers',
    summary: 'List the ledgers of the state directory and the cluster',
    role: 'viewer',
    query: Type.Object(PAGE),
    response: Page(
      Type.Object(
        {
          name: ledger,
          cluster: Type.Boolean(),
          entries: Type.Union([Type.Integer(), Type.Null()]),
          problem: Text,
        },
        { title: 'Ledger' },
      ),
    ),
    async handle({ context, query }) {
      const { items, next } = paginate(await listLedgers(context.deployments), query, ({ name }) =>
        ledgerSortKey(name),
      );
      return {
        items: items.map((one) => ({
          name: one.name,
          cluster: one.isInCluster,
          ...readLedgerSize(one),
        })),
        next,
      };
    },
  }),
  route({
    id: 'searchLedger',
    method: 'GET',
    path: '/ledgers/:ledger/entries',
    summary: 'Search a ledger, newest first',
    role: 'viewer',
    params: Type.Object({ ledger }),
    query: Type.Object({
      ...PAGE,
      kind: Type.Optional(Type.Enum(Object.keys(LEDGER_KINDS))),
      correlation: Type.Optional(
        Type.String({ pattern: '^[0-9a-f]{32}$', description: 'The id of a message' }),
      ),
      q: Type.Optional(
        Type.String({ description: 'Text in the body or the summary, in any case' }),
      ),
    }),
    response: ScannedPage(Entry),
    async handle({ context, params, query }) {
      const { kind, correlation } = query;
      const searchText = query.q?.toLowerCase() ?? '';
      // The callback returns an entry's row, or null to skip the entry.
      return scanPage([await ledgerNamed(context, params.ledger)], query, (entry) => {
        const text = entry.text ?? '';
        if (kind !== undefined && entry.kind !== kind) return null;
        if (
          correlation !== undefined &&
          entry.cause !== correlation &&
          !text.includes(correlation)
        ) {
          return null;
        }
        const summary = summarizeEntry(entry);
        return [text, summary].some((one) => one.toLowerCase().includes(searchText))
          ? toEntryRow(entry, summary)
          : null;
      });
    },
  }),
  route({
    id: 'getLedgerEntry',
    method: 'GET',
    path: '/ledgers/:ledger/entries/:index',
    summary: 'Read one ledger entry with its inclusion proof',
    role: 'viewer',
    params: Type.Object({ ledger, index: Type.String({ pattern: '^\\d{1,15}$' }) }),
    response: Type.Object({
      ...Entry.properties,
      body: Type.Unknown({ description: 'Null if it is erased or encrypted' }),
      proof: Type.Union(
        [
          Type.Object({ size: Type.Integer(), checkpoint: Text }, { additionalProperties: true }),
          Type.Null(),
        ],
        {
          description: 'The document of skein verify --proof; null for a store from before proofs',
        },
      ),
    }),
    async handle({ context, params }) {
      const source = await ledgerNamed(context, params.ledger);
      const index = Number(params.index);
      if (index >= source.length()) throw notFound(`${source.name} has no entry ${index}`);
      const [stored] = await source.read(index, 1);
      const entry = stored === undefined ? null : readEntry(source.name, stored);
      if (entry === null) {
        throw notFound(
          `entry ${index} of ${source.name} was pruned, or is damaged: verification tells which`,
        );
      }
      const proof = await source.prove(index);
      return {
        ...toEntryRow(entry, summarizeEntry(entry)),
        body: parseEntryBody(entry),
        proof: proof && { schema: 'skein.proof.v1', ...proof },
      };
    },
  }),
];

async function ledgerNamed(context: ApiContext, name: string): Promise<LedgerSource> {
  const found = (await listLedgers(context.deployments)).find((one) => one.name === name);
  if (found === undefined) throw notFound(`there is no ledger "${name}"`);
  return found;
}

/**
 * The sort key of a ledger, whose name may end in a number. Ledgers sort by name, then by number:
 * ascending for a fleet's partitions, and descending for runs, so that the newest run comes first.
 */
function ledgerSortKey(name: string): readonly [string, number] {
  const [, group = name, number = -1] = /^(.*)\/(\d{1,15})$/.exec(name) ?? [];
  return [group, group === 'run' ? -Number(number) : Number(number)];
}

function readLedgerSize(source: LedgerSource): { entries: number | null; problem: string | null } {
  try {
    return { entries: source.length(), problem: null };
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    return { entries: null, problem: error.message };
  }
}

/**
 * Describes an entry in one line. `entry.text` is the stored body, which is null if erased, and
 * starts with `sealed.` if encrypted.
 */
function summarizeEntry(entry: ReadEntry): string {
  const body = parseEntryBody(entry);
  if (body !== null || entry.text === null) return formatEntry(entry.kind, body);
  return /^"?sealed\./.test(entry.text) ? 'the body of this entry is encrypted' : entry.text;
}

function toEntryRow({ index, kind, at, cause }: ReadEntry, summary: string) {
  return { index, kind, at, cause, summary: truncateAfter(summary, SUMMARY_CHARS) };
}
