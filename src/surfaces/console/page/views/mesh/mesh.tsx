/**
 * The Mesh section of the console. It lists the members of running fleets. For the standalone mesh, which `skein mesh up` runs, it
 * shows a summary, a map of the agents, charts of the last operation, and the details of the selected sector.
 *
 * The map is drawn from `moment`, a snapshot of all agents. Its `cells` have one byte for each agent: the lowest three bits are
 * the agent's state number, and the value 255 means that the position has no agent.
 */
import { commandMesh, type CommandReply, CommandReplyNotice } from './mesh-command.tsx';
import { ArrivalChart, DispatchChart } from '../../charts.tsx';
import { isDark } from '../../color-scheme.ts';
import type { BootData } from '../../cells.ts';
import type { Mesh } from '../../mesh-types.ts';
import { decodeCells, MeshMap } from '../../map.tsx';
import { useStore } from '../../store.ts';
import {
  Action,
  type Area,
  Badge,
  formatClockTime,
  Empty,
  endpoint,
  formatDuration,
  Load,
  PageHeader,
  Panel,
  percent,
  setQuery,
  Split,
  type Stat,
  Stats,
  useAllPages,
  useEffect,
  useLive,
  useQuery,
  useMissingRoleReason,
  useState,
  type View,
  formatInteger,
} from '../../ui.ts';
import { Members } from './mesh-members.tsx';
import './mesh.css';

/** The state number of an agent that is offline. */
const LOST = 4;
/** How often the list of fleets is reloaded. */
const FLEETS_POLL_MS = 5000;
/** Constants that the server embeds in the page, such as the names of the agent states. */
const boot = JSON.parse(document.querySelector('#boot')!.textContent) as BootData;

export const MESH: Area = { views: { '/mesh': MeshView } };

function MeshView(): View {
  const live = useLive(endpoint('/mesh'));
  const mesh = live.data?.mesh ?? null;
  const list = useAllPages(endpoint('/fleets', { limit: 500 }), FLEETS_POLL_MS);
  const fleets =
    list.data?.items.filter(({ kind, state }) => kind !== 'flow' && state !== 'stopped').map(({ name }) => name) ?? [];
  const emptyState = (
    <Empty title="No mesh is running" command="skein up">
      The members of a running fleet appear here.
    </Empty>
  );
  return (
    <>
      {mesh === null && <PageHeader title="Mesh" lede="Agents and processes that can act at one target time." />}
      <Load of={live}>{() => mesh !== null && <NumberedMesh mesh={mesh} />}</Load>
      {live.data !== undefined && (
        <Load of={list}>{() => (fleets.length > 0 ? <Members fleets={fleets} /> : mesh === null && emptyState)}</Load>
      )}
    </>
  );
}

/** The dashboard of the standalone mesh. `mesh.at` is the time of the data, and `mesh.last` is the latest operation. */
function NumberedMesh({ mesh }: { readonly mesh: Mesh }): View {
  const dark = useStore(isDark);
  const { sector = '' } = useQuery();
  const selectedSector = /^\d+$/.test(sector) ? Number(sector) : null;
  const { status, moment, last } = mesh;
  const reachable = status.active + status.degraded;
  const nextOperation = status.underWay[0];
  const strong = (text: string): View => <b>{text}</b>;
  // The sentence below the title counts down to an operation in progress, or else describes the last operation. If `timed` is
  // false, that operation had no target time.
  const lede =
    nextOperation !== undefined && nextOperation.target > mesh.at
      ? [
          strong(nextOperation.operation.replace(/-[0-9a-f]{12}$/, '')),
          ' in ',
          strong(formatDuration(nextOperation.target - mesh.at)),
          `, ${formatInteger(nextOperation.ready)} are ready`,
        ]
      : last === null
        ? ['No operations yet. Start one with skein broadcast, ask or delegate.']
        : [
            `Last operation: ${last.verb === 'sync' ? 'broadcast' : last.verb} `,
            strong(last.text.slice(0, 60)),
            ': ',
            strong(`${percent(last.inWindow, last.invited)} %`),
            last.timed === false ? ' completed' : ` committed within ${last.windowMs} ms of the target time T`,
            `, ${formatDuration(mesh.at - last.target)} ago`,
          ];
  // Everything that restricts the mesh at present. `mesh.asked` lists the jobs that wait for a person's answer.
  const notes = [
    ...(status.openClusters > 0 ? [`${formatInteger(status.openClusters)} clusters have an open circuit breaker`] : []),
    ...(status.frozen.length > 0 ? [`frozen: ${status.frozen.slice(0, 4).join(', ')}`] : []),
    ...status.restrictions,
    ...mesh.asked.map(({ job, asked, text }) => `job ${job} is waiting for ${asked.join(' or ')}: ${text}`),
  ];
  // An incident is a failure at the place `where`, and `done` says how the mesh responded.
  const incidents = mesh.incidents.map(({ at, where, agents, done }) => (
    <li key={at + where}>
      <time>{formatClockTime(at)}</time>
      <span>
        <b>{where}</b> {done}, {formatInteger(agents)} agents
      </span>
    </li>
  ));
  const aside = (
    <>
      {selectedSector === null ? (
        <p class="dim">Select a sector on the map to see its clusters and what healing it would do.</p>
      ) : (
        <Sector key={selectedSector} sector={selectedSector} mesh={mesh} />
      )}
      <h2>Incidents</h2>
      {incidents.length === 0 ? <p class="dim">No incidents.</p> : <ol class="feed">{incidents}</ol>}
    </>
  );
  // `offUs` has the quantiles of the agents' delay after T, in microseconds.
  const stats: readonly (Stat | false)[] = [
    { label: 'Mean time to be ready', value: formatDuration(status.meanImpedanceMs) },
    { label: 'Offline', value: formatInteger(status.offline), tone: status.offline > 0 ? 'bad' : undefined },
    {
      label: 'Conflicts, last hour',
      value: formatInteger(status.conflictsHour),
      tone: status.conflictsHour > 0 ? 'review' : undefined,
    },
    last?.offUs != null &&
      last.timed !== false && { label: 'Median delay after T', value: (last.offUs.p50 / 1000).toFixed(2), note: 'ms' },
  ];
  return (
    <>
      <PageHeader
        title={`${formatInteger(reachable)} of ${formatInteger(status.agents)} ${mesh.synthetic === true ? 'synthetic agents' : 'agents'} active`}
        status={<Badge tone={status.mode === 'FULL' ? 'ok' : 'bad'}>{status.mode}</Badge>}
        lede={lede}
      />
      <Stats items={stats} />
      {notes.length > 0 && (
        <ul class="notice tone-bad notes">
          {notes.map((note) => (
            <li>{note}</li>
          ))}
        </ul>
      )}
      <CommandBox />
      <Split label="Selected sector" aside={aside}>
        <Panel title="Agents">
          <ul class="legend">
            {moment.counts.map(
              (count, state) =>
                count > 0 && (
                  <li key={state}>
                    <i class={`sw s${state}`} />
                    {boot.states[state]} <b>{formatInteger(count)}</b>
                  </li>
                ),
            )}
            <li class="hint">one cell per agent; a stronger colour means a slower agent</li>
          </ul>
          <MeshMap
            moment={moment}
            boot={boot}
            dark={dark}
            chosen={selectedSector}
            choose={(index: number) => setQuery({ sector: index })}
          />
          {last !== null && last.timed !== false && (
            <div class="strips">
              <figure>
                <figcaption>
                  <b>Dispatch</b> when each class was sent the message, and when it was ready
                </figcaption>
                <DispatchChart last={last} boot={boot} />
              </figure>
              <figure>
                <figcaption>
                  <b>Arrival</b> commit times relative to T; the {last.windowMs} ms window is shaded
                </figcaption>
                <ArrivalChart last={last} />
              </figure>
            </div>
          )}
        </Panel>
      </Split>
    </>
  );
}

/** A text box that sends a question or a command in plain language to the mesh. */
function CommandBox(): View {
  const [reply, setReply] = useState<CommandReply | null>(null);
  const missingRoleReason = useMissingRoleReason('operator');
  const submitCommand = async (event: Event): Promise<void> => {
    event.preventDefault();
    const input = (event.target as HTMLFormElement).querySelector('input')!;
    input.select(); // so that the next input replaces the text
    if (input.value.trim() !== '') setReply(await commandMesh({ command: 'say', text: input.value.trim() }));
  };
  return (
    <>
      <div class="row">
        <form class="search" onSubmit={(event) => void submitCommand(event)}>
          <input
            type="search"
            aria-label="Ask or command"
            disabled={missingRoleReason !== ''}
            placeholder={missingRoleReason || 'Ask or command: what is happening in sector 7?'}
          />
        </form>
      </div>
      {reply !== null && (
        <div class="answer">
          <CommandReplyNotice answer={reply} />
          <button type="button" class="button" onClick={() => setReply(null)}>
            Close
          </button>
        </div>
      )}
    </>
  );
}

/** The side panel for one sector: a cell for each agent, and buttons that heal (repair) or freeze the sector. */
function Sector({ sector, mesh }: { readonly sector: number; readonly mesh: Mesh }): View {
  const [plan, setPlan] = useState<CommandReply | null>(null);
  const [commandReply, setCommandReply] = useState<CommandReply | null>(null);
  const { clustersPerSector, agentsPerCluster, cells } = mesh.moment;
  const size = clustersPerSector * agentsPerCluster;
  const sectorCells = decodeCells(cells).subarray(sector * size, (sector + 1) * size);
  const clusters = Array.from({ length: clustersPerSector }, (_, i) =>
    sectorCells.subarray(i * agentsPerCluster, (i + 1) * agentsPerCluster),
  );
  const offlineCount = sectorCells.reduce((sum, cell) => (cell !== 255 && (cell & 7) === LOST ? sum + 1 : sum), 0);
  const agentCount = sectorCells.reduce((sum, cell) => (cell === 255 ? sum : sum + 1), 0);
  const target = `sector/${sector}`;
  const isFrozen = mesh.status.frozen.includes(target) || mesh.status.frozen.includes('mesh');
  const mayPlan = useMissingRoleReason('operator') === '';
  // Load the plan for healing the sector, so that it is shown before the user presses the button.
  useEffect(
    () => void (mayPlan && commandMesh({ command: 'heal', target, dryRun: true }).then(setPlan)),
    [sector, offlineCount > 0],
  );
  const commandHandler = (command: 'heal' | 'freeze') => async (): Promise<void> =>
    setCommandReply(await commandMesh({ command, target }));
  return (
    <>
      <div class="panel-head">
        <h2>Sector {sector}</h2>
        <div class="row">
          {isFrozen && <Badge>frozen</Badge>}
          {offlineCount > 0 && <Badge tone="bad">{offlineCount} offline</Badge>}
        </div>
      </div>
      <p class="dim">
        {formatInteger(agentCount - offlineCount)} of {formatInteger(agentCount)} agents active
      </p>
      <div class="clusters">
        {clusters.map((cluster, i) => (
          <div
            key={i}
            role="img"
            aria-label={`cluster ${i}: ${cluster.filter((cell) => cell !== 255 && (cell & 7) !== LOST).length} active`}
          >
            {[...cluster].map((cell) => cell !== 255 && <i class={`sw s${cell & 7}`} />)}
          </div>
        ))}
      </div>
      {plan !== null && plan.lines.length > 0 && (
        <div class="notice said">
          <b>Heal plan</b>
          {plan.lines.map((line) => (
            <span>{line}</span>
          ))}
        </div>
      )}
      <div class="row">
        <Action
          label="Heal"
          role="operator"
          run={commandHandler('heal')}
          disabled={offlineCount === 0 && 'No agent of this sector is offline.'}
        />
        <Action
          label="Freeze"
          role="operator"
          run={commandHandler('freeze')}
          disabled={isFrozen && 'This sector is frozen already.'}
        />
      </div>
      {commandReply !== null && <CommandReplyNotice answer={commandReply} />}
      {isFrozen && (
        <p class="dim">
          To thaw it, run in a terminal: <code>skein mesh thaw {target}</code>
        </p>
      )}
    </>
  );
}
