/**
 * The Agents tab of a fleet: a table of its agents with their counts and budgets, the graph of
 * their messages, and their canaries.
 */
import { estimateSuffix } from '../../../../../core/kernel/cost-estimate.ts';
import {
  type Column,
  formatDollars,
  Graph,
  type GraphEdge,
  type GraphNode,
  Panel,
  percent,
  type Schema,
  Table,
  Time,
  type View,
  formatInteger,
} from '../../ui.ts';
import { Charts } from './fleets-charts.tsx';
import {
  type Agent,
  badge,
  type CountedState,
  type Counts,
  duration,
  type Fleet,
  messagesLink,
  shortType,
} from './fleets-parts.tsx';
import { useFleetSpending } from '../spending-summary.tsx';

/**
 * The ids of the graph's nodes for the fleet's inputs and outputs. No agent can have these names.
 */
const INPUTS = '#inputs';
const OUTPUTS = '#outputs';

/** Whether the agent's 95th percentile latency exceeds its latency objective, `sloMs`. */
const isSlow = ({ p95Ms, sloMs }: Agent): boolean => (p95Ms ?? 0) > (sloMs ?? Infinity);

export function Agents({
  fleet,
  rateOf: formatRate,
}: {
  readonly fleet: Fleet;
  readonly rateOf: (of: Counts) => string;
}): View {
  const agentMessagesLink = ({ name }: Agent): string => messagesLink(fleet.name, { agent: name });
  const spending = useFleetSpending(fleet.name);
  const spent = ({ name }: Agent): ReturnType<typeof spending> => spending(fleet.name, name);
  const edges = messageEdges(fleet);
  const nodes = fleet.agents.map((agent): GraphNode => {
    const { name, queued, running, approval, budget } = agent;
    const tone =
      budget?.exhausted === true || isSlow(agent)
        ? 'bad'
        : approval > 0
          ? 'review'
          : queued + running > 0
            ? 'busy'
            : 'ok';
    const lines = [
      `${formatRate(agent)}/s · p95 ${duration(agent.p95Ms)}`,
      `${formatInteger(queued)} queued · ${spent(agent).text}`,
    ];
    return {
      id: name,
      label: name,
      lines,
      tone: fleet.state === 'stopped' ? 'idle' : tone,
      href: agentMessagesLink(agent),
    };
  });
  const boundaryNodes = [
    { id: INPUTS, label: 'Inputs and calls' },
    { id: OUTPUTS, label: 'Outputs' },
  ].filter(({ id }) => edges.some(({ from, to }) => from === id || to === id));
  // A column with the number of the agent's messages in one state, linked to those messages. The
  // state `approval` means held for approval.
  const countColumn = (title: string, state: CountedState): Column<Agent> => ({
    title,
    kind: 'number',
    cell: (agent) => (
      <a
        class={agent[state] === 0 ? 'dim' : undefined}
        href={messagesLink(fleet.name, { agent: agent.name, state })}
      >
        {formatInteger(agent[state])}
      </a>
    ),
  });
  const columns: readonly Column<Agent>[] = [
    { title: 'Agent', cell: ({ name }) => name },
    { title: 'Per second', kind: 'number', cell: formatRate },
    countColumn('Queued', 'queued'),
    countColumn('Running', 'running'),
    countColumn('Waiting', 'waiting'),
    countColumn('Held', 'approval'),
    countColumn('Completed', 'completed'),
    countColumn('Failed', 'failed'),
    { title: 'p50', kind: 'number', cell: ({ p50Ms }) => duration(p50Ms) },
    {
      title: 'p95',
      kind: 'number',
      cell: (agent) =>
        isSlow(agent)
          ? badge(`${duration(agent.p95Ms)}, over ${duration(agent.sloMs)}`, 'bad')
          : duration(agent.p95Ms),
    },
    { title: 'Tokens', kind: 'number', cell: (agent) => spent(agent).tokens },
    {
      title: 'Cost, 30 days',
      kind: 'number',
      cell: (agent) => <a href={spent(agent).href}>{spent(agent).text}</a>,
    },
    { title: 'Budget', kind: 'wide', cell: renderBudget },
  ];
  const canaries = fleet.agents.filter(({ canary }) => canary !== null);
  return (
    <>
      <Charts fleet={fleet} />
      <Table label="Agents" rows={fleet.agents} columns={columns} href={agentMessagesLink} />
      <Panel title="Message flow">
        <Graph label="Agent graph" nodes={[...boundaryNodes, ...nodes]} edges={edges} />
      </Panel>
      {canaries.length > 0 && (
        <Panel title="Canaries">
          <Table label="Canaries" rows={canaries} columns={CANARY_COLUMNS} />
        </Panel>
      )}
    </>
  );
}

/**
 * Draws an edge wherever one agent emits a contract type that another accepts. A type comes from
 * the `INPUTS` node if it is an input of the fleet, or if no agent emits it.
 */
function messageEdges({ agents, inputs, outputs }: Fleet): GraphEdge[] {
  const emitted = agents.flatMap((agent) => agent.outputs);
  const externalTypes = agents
    .flatMap((agent) => agent.inputs)
    .filter((type) => inputs.includes(type) || !emitted.includes(type));
  return [{ name: INPUTS, outputs: externalTypes }, ...agents].flatMap((from) =>
    [...agents, { name: OUTPUTS, inputs: from.name === INPUTS ? [] : outputs }].flatMap((to) => {
      const types = to.inputs.filter((type) => from.outputs.includes(type));
      const label = types.length > 2 ? `${types.length} types` : types.map(shortType).join(', ');
      return types.length === 0 ? [] : [{ from: from.name, to: to.name, label }];
    }),
  );
}

/**
 * Shows the usage against the limit. `limit.perMs` is the length of the budget's window, if it has
 * one.
 */
function renderBudget({ budget }: Agent): View | null {
  if (budget?.limit == null) return null;
  const { limit, used, exhausted, resumesAt } = budget;
  const parts = [
    limit.usd === undefined
      ? []
      : `${formatDollars(used.usd)}${estimateSuffix(budget)} of ${formatDollars(limit.usd)}`,
    limit.tokens === undefined
      ? []
      : `${formatInteger(used.tokens)} of ${formatInteger(limit.tokens)} tokens`,
  ];
  return (
    <>
      {parts.flat().join(', ')}
      {limit.perMs !== undefined && ` per ${duration(limit.perMs)}`}{' '}
      {exhausted && badge('exhausted', 'bad')}
      {resumesAt !== null && (
        <>
          {' '}
          resumes <Time at={resumesAt} />
        </>
      )}
    </>
  );
}

function formatFailureRate({ failed, attempts }: Schema<'CanaryTally'>): string {
  return attempts === 0 ? '–' : `${percent(failed, attempts)}% of ${formatInteger(attempts)}`;
}

const CANARY_COLUMNS: readonly Column<Agent>[] = [
  { title: 'Agent', cell: ({ name }) => name },
  { title: 'Version', cell: ({ canary }) => canary!.version },
  { title: 'State', cell: ({ canary }) => badge(canary!.state) },
  { title: 'Share', kind: 'number', cell: ({ canary }) => `${canary!.percent}%` },
  {
    title: 'Canary failures',
    kind: 'number',
    cell: ({ canary }) => formatFailureRate(canary!.candidate),
  },
  {
    title: 'Stable failures',
    kind: 'number',
    cell: ({ canary }) => formatFailureRate(canary!.stable),
  },
  { title: 'Reason', kind: 'wide', cell: ({ canary }) => canary!.reason },
];
