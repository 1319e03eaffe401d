/**
 * The Policy section of the console: the policy decisions that a ledger records, and the rules and
 * history of the active policy.
 */
import {
  agentName,
  approvalReason,
  displayName,
  recordText,
} from '../../../../core/structures/plain-names.ts';
import {
  type Area,
  Badge,
  Clipped,
  Code,
  type Column,
  Empty,
  endpoint,
  Json,
  Load,
  type Page,
  PageHeader,
  Panel,
  type Schema,
  Select,
  Table,
  Tabs,
  Time,
  useAllPages,
  useData,
  usePaged,
  type View,
  type ViewProps,
  escapeInvisible,
} from '../ui.ts';
import { entryLink, type Ledger, nothingFound } from './records.tsx';

const TONES = { allowed: 'ok', denied: 'bad', held: 'review' } as const;
/**
 * Readable text for the reason codes of decisions. `own-work` means that no policy matched and the
 * host's own rules allowed the action.
 */
const REASONS = new Map([
  ['own-work', 'no rule objects'],
  ['permitted', 'a rule permits it'],
  ['forbidden', 'a rule forbids it'],
  ['no-permit', 'no rule permits it'],
]);

type Decision = Schema<'PolicyDecision'>;
type Change = Schema<'PolicyChange'>;
type Policy = Schema<'Policy'>;

export const POLICY: Area = { views: { '/policy': PolicyView } };

function PolicyView({ query }: ViewProps): View {
  const policy = useData(endpoint('/policy'), 10_000);
  const ledgers = useAllPages(endpoint('/ledgers', { limit: 500 }));
  const active = policy.data?.active;
  const status = active != null && <Badge tone="ok">{active.slice(0, 12)} active</Badge>;
  // Offers the ledgers to choose from: fleets first, then runs, then the rest. The ledgers of a
  // fleet's partitions (`host/flow/FLEET/N`) are combined under the fleet's name.
  const decisions = ({ items }: Page<Ledger>): View => {
    const names = new Set(
      items.map(({ name }) => name.replace(/^(host\/flow\/[^/]+)\/\d+$/, '$1')),
    );
    names.delete('policy');
    const rank = (name: string): number =>
      name.startsWith('host/flow/') ? 0 : name.startsWith('run/') ? 1 : 2;
    if (names.size === 0) return <Empty title="No decisions" command="skein up fleet.ts" />;
    return <Decisions names={[...names].toSorted((a, b) => rank(a) - rank(b))} query={query} />;
  };
  return (
    <>
      <PageHeader
        title="Policy"
        status={status}
        lede="What was allowed, denied or held for approval, and why."
      />
      <Tabs
        tabs={[
          { id: 'decisions', label: 'Decisions' },
          { id: 'rules', label: 'Active policy' },
        ]}
      />
      {query['tab'] === 'rules' ? (
        <Load key="rules" of={policy}>
          {rules}
        </Load>
      ) : (
        <Load of={ledgers}>{decisions}</Load>
      )}
    </>
  );
}

/** The table of the decisions in one ledger. `names` are the ledgers that the user can select. */
function Decisions({
  names,
  query,
}: {
  readonly names: readonly string[];
  readonly query: ViewProps['query'];
}): View {
  const filter = { ledger: query['ledger'] ?? names[0], verdict: query['verdict'] };
  const paged = usePaged(endpoint('/policy/decisions', filter), { pace: 10_000 });
  const columns: readonly Column<Decision>[] = [
    { title: 'Action', cell: ({ action }: Decision) => escapeInvisible(recordText(action)) },
    {
      title: 'Verdict',
      cell: ({ verdict }: Decision) => <Badge tone={TONES[verdict]}>{verdict}</Badge>,
    },
    {
      title: 'Agent',
      kind: 'optional',
      cell: ({ agent }: Decision) => escapeInvisible(agentName(agent ?? '–')),
    },
    { title: 'Rule', cell: (one: Decision) => escapeInvisible(one.rules.join(', ') || '–') },
    {
      title: 'Reason',
      kind: 'wide',
      cell: ({ reason }: Decision) => (
        <Clipped text={REASONS.get(reason) ?? approvalReason(reason)} chars={200} />
      ),
    },
    { title: 'When', kind: 'optional', cell: ({ at }: Decision) => <Time at={at} /> },
  ];
  return (
    <div class="stack">
      <div class="row">
        <Select
          label="Ledger"
          param="ledger"
          options={names.map((name) => [name, displayName(name)] as const)}
        />
        <Select label="Verdict" param="verdict" options={[['', 'All'], ...Object.keys(TONES)]} />
      </div>
      <Table
        label="Decisions"
        paged={paged}
        columns={columns}
        href={(one: Decision) => entryLink(one.ledger, one.index)}
        empty={nothingFound(paged, 'decisions')}
      />
    </div>
  );
}

/**
 * The tab that shows the active policy: its reviewers, Cedar rules, packs of guardrails, and
 * history.
 */
function rules(policy: Policy): View {
  const fleetPolicyNote =
    'The policy option of a fleet is part of its code. It applies too, and is not shown here.';
  if (policy.active === null) {
    return (
      <Empty title="No policy is active" command="skein policy activate --key FILE">
        {fleetPolicyNote}
      </Empty>
    );
  }
  const columns: readonly Column<Change>[] = [
    { title: 'Policy', cell: (one: Change) => <span class="mono">{one.policy.slice(0, 12)}</span> },
    {
      title: 'Change',
      cell: ({ kind }: Change) => (kind === 'activate' ? 'activated' : 'restored'),
    },
    { title: 'Signed by', kind: 'wide', cell: ({ by }: Change) => escapeInvisible(by.join(', ')) },
    { title: 'When', cell: ({ at }: Change) => <Time at={at} /> },
  ];
  return (
    <div class="stack">
      <p class="dim">
        Reviewers: {escapeInvisible(policy.reviewers.join(', '))}. {fleetPolicyNote}
      </p>
      {policy.rules.map(({ id, text }) => (
        <Panel title={escapeInvisible(id)}>
          <Code text={text} label={`Rule ${id}`} />
        </Panel>
      ))}
      {policy.packs.length > 0 && (
        <Panel title="Guardrail packs">
          <Json value={policy.packs} label="Guardrail packs" />
        </Panel>
      )}
      <Panel title="History">
        <Table label="History" rows={policy.history} columns={columns} />
      </Panel>
    </div>
  );
}
