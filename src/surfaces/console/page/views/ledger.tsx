/**
 * The Ledger section of the console: the list of ledgers and their verification, the search within
 * one ledger, and one entry with its inclusion proof.
 */
import {
  displayName,
  recordText,
  withDisplayNames,
} from '../../../../core/structures/plain-names.ts';
import {
  type Area,
  Badge,
  type Column,
  Empty,
  endpoint,
  Facts,
  Failure,
  get,
  Json,
  link,
  Load,
  Notice,
  PageHeader,
  Panel,
  path,
  plural,
  type Schema,
  Search,
  Select,
  Table,
  Time,
  useAction,
  USER_DATA_POLL_MS,
  useData,
  usePaged,
  useState,
  type View,
  type ViewProps,
  escapeInvisible,
  formatInteger,
} from '../ui.ts';
import { entryLink, type Ledger, nothingFound } from './records.tsx';

/** The kinds of ledger entry that the filter offers. */
const KINDS =
  'decision activity.intent activity.outcome effect cost halt config input.refused erasure checkpoint membership host.started host.stopped clock.stepped split-view';
const LEDGER_BREADCRUMB = ['Ledger', link('/ledger')] as const;

type Verification = Schema<'Verification'>;
type Entry = Schema<'LedgerEntry'>;

export const LEDGER: Area = {
  views: { '/ledger': Ledgers, '/ledger/:ledger': Entries, '/ledger/:ledger/:index': OneEntry },
};

function Ledgers(): View {
  const paged = usePaged(endpoint('/ledgers'), { pace: 10_000 });
  const [verification, setVerification] = useState<Verification | null>(null);
  const { isPending, problem, start } = useAction();
  const verify = async (): Promise<void> => {
    setVerification(null);
    setVerification(await get(endpoint('/verification')));
  };
  const verificationCell = ({ name, problem: unreadable }: Ledger): View => {
    if (unreadable !== null) {
      return (
        <>
          <Badge tone="bad">unreadable</Badge> {escapeInvisible(withDisplayNames(unreadable))}
        </>
      );
    }
    // A fleet that was migrated into PostgreSQL has two ledgers with one name. A ledger is `sound`
    // if it passed verification.
    const checked = verification?.ledgers.filter((one) => one.name === name) ?? [];
    if (checked.length === 0) return <span class="dim">not verified</span>;
    if (checked.some(({ sound }) => !sound)) return <Badge tone="bad">failed</Badge>;
    return (
      <>
        <Badge tone="ok">unchanged</Badge>{' '}
        <span class="dim">{plural(checked.at(-1)!.entries, 'entry', 'entries')} checked</span>
      </>
    );
  };
  const columns: readonly Column<Ledger>[] = [
    { title: 'Ledger', cell: ({ name }: Ledger) => escapeInvisible(displayName(name)) },
    {
      title: 'Stored in',
      kind: 'optional',
      cell: ({ cluster }: Ledger) => (cluster ? 'PostgreSQL' : 'state directory'),
    },
    {
      title: 'Entries',
      kind: 'number',
      cell: ({ entries }: Ledger) => (entries === null ? '–' : formatInteger(entries)),
    },
    { title: 'Verification', kind: 'wide', cell: verificationCell },
  ];
  return (
    <>
      <PageHeader title="Ledger" lede="The signed record of what each fleet, run and memory did.">
        <button
          type="button"
          class="button primary"
          aria-busy={isPending}
          onClick={() => void start(verify)}
        >
          {isPending ? 'Verifying…' : 'Verify all'}
        </button>
      </PageHeader>
      {problem !== null && <Failure problem={problem} />}
      <div role="status">{verification !== null && renderVerification(verification)}</div>
      <Table
        label="Ledgers"
        paged={paged}
        columns={columns}
        href={({ name }: Ledger) => link(path`/ledger/${name}`)}
        empty={
          <Empty title="No ledgers" command="skein up fleet.ts">
            Every fleet and every run writes one.
          </Empty>
        }
      />
    </>
  );
}

function renderVerification({
  result: verdict,
  startedAt,
  ledgers,
  findings,
  unchecked,
}: Verification): View {
  const [tone, title] = (
    {
      verified: [
        'ok',
        `Verified ${plural(ledgers.length, 'ledger')}: none was changed, truncated or removed.`,
      ],
      failed: ['bad', 'Verification failed: a ledger was changed or is missing.'],
      incomplete: ['review', 'Verification is incomplete.'],
    } as const
  )[verdict];
  const lines = [
    ...ledgers.flatMap(({ name, finding }) => (finding === null ? [] : `${name}: ${finding}`)),
    ...findings,
    ...unchecked,
  ];
  return (
    <Notice tone={tone}>
      <div>
        <b>{title}</b>
        {lines.map((line) => (
          <div>{escapeInvisible(withDisplayNames(line))}</div>
        ))}
        <div>
          Started <Time at={startedAt} />. Verification detects changes made after an entry was
          written; it does not prove that the entry was true.
        </div>
      </div>
    </Notice>
  );
}

function Entries({
  params: { ledger },
  query: { q, kind, correlation },
}: ViewProps<'ledger'>): View {
  const paged = usePaged(endpoint('/ledgers/{ledger}/entries', { ledger, q, kind, correlation }), {
    pace: USER_DATA_POLL_MS,
  });
  const columns: readonly Column<Entry>[] = [
    { title: 'Entry', kind: 'number', cell: ({ index }: Entry) => String(index) },
    { title: 'Kind', kind: 'optional', cell: (entry: Entry) => entry.kind },
    {
      title: 'Summary',
      kind: 'wide',
      cell: ({ summary }: Entry) => escapeInvisible(recordText(summary)),
    },
    { title: 'When', kind: 'optional', cell: ({ at }: Entry) => <Time at={at} /> },
  ];
  return (
    <>
      <PageHeader title={escapeInvisible(displayName(ledger))} trail={[LEDGER_BREADCRUMB]} />
      <div class="row">
        <Search label="Search entries" />
        <Search label="Message or correlation id" param="correlation" />
        <Select label="Kind" param="kind" options={[['', 'All'], ...KINDS.split(' ')]} />
      </div>
      <Table
        label="Entries"
        paged={paged}
        columns={columns}
        href={({ index }: Entry) => entryLink(ledger, index)}
        empty={nothingFound(paged, 'matches')}
      />
    </>
  );
}

/** Shows one entry. Its `cause` is a correlation id, which links to the related entries. */
function OneEntry({ params: { ledger, index } }: ViewProps<'ledger' | 'index'>): View {
  const entry = useData(
    endpoint('/ledgers/{ledger}/entries/{index}', { ledger, index }),
    USER_DATA_POLL_MS,
  );
  const list = path`/ledger/${ledger}`;
  const show = ({
    kind,
    at,
    cause,
    summary,
    body,
    proof,
  }: Schema<'GetLedgerEntryResponse'>): View => {
    const related = cause !== null && (
      <a class="mono" href={link(list, { correlation: cause })}>
        {cause}
      </a>
    );
    return (
      <div class="stack">
        <Facts
          of={{
            Kind: kind,
            Written: <Time at={at} />,
            Correlation: related,
            Summary: escapeInvisible(recordText(summary)),
          }}
        />
        {body !== null && (
          <Panel title="Body">
            <Json value={body} label="Body" />
          </Panel>
        )}
        {proof != null && (
          <Panel title="Inclusion proof">
            <div class="stack">
              <p class="dim">
                {proof.checkpoint === null
                  ? 'No signed checkpoint covers this entry yet.'
                  : `It names a signed checkpoint of ${plural(proof.size, 'entry', 'entries')}.`}{' '}
                This page shows the proof as it is stored, and does not check it.
              </p>
              <Json value={proof} label="Proof" />
            </div>
          </Panel>
        )}
      </div>
    );
  };
  return (
    <>
      <PageHeader
        title={`Entry ${index}`}
        trail={[LEDGER_BREADCRUMB, [escapeInvisible(displayName(ledger)), link(list)]]}
      />
      <Load of={entry}>{show}</Load>
    </>
  );
}
