/**
 * The page that starts a run. A person writes a task or picks a task file, chooses agents, reads
 * the plan, and starts it.
 */
import { type FormDraft, openFormDraft, useDraftedForm } from '../../form-drafts.ts';
import { useLayoutEffect } from 'preact/hooks';
import { useStore } from '../../store.ts';
import {
  Action,
  type Column,
  Empty,
  endpoint,
  escapeInvisible,
  Facts,
  Failure,
  formatInteger,
  link,
  Load,
  navigate,
  Notice,
  PageHeader,
  Panel,
  path,
  plural,
  post,
  type Schema,
  Table,
  toast,
  useAction,
  useData,
  useMissingRoleReason,
  useRef,
  useSession,
  useState,
  type View,
} from '../../ui.ts';
import { UploadedImages } from '../review/attached-images.tsx';
import { ImagePicker } from '../review/image-picker.tsx';
import { useHaltReason } from './runs-halted.tsx';
import { formatCost, taskHref } from './runs-labels.tsx';

type Options = Schema<'RunOptions'>;
type Plan = Schema<'RunPlan'>;
type PlannedTask = Plan['tasks'][number];

/** A plan, with the choice that it was made for and the idempotency key of its start. */
interface Planned {
  readonly choice: Schema<'RunChoice'>;
  readonly plan: Plan;
  readonly key: string;
}

const TASK_COLUMNS: readonly Column<PlannedTask>[] = [
  {
    title: 'Task',
    kind: 'wide',
    cell: ({ title, needs, allow }: PlannedTask) => (
      <>
        {escapeInvisible(title)}
        {needs.length > 0 && <div class="dim">after {needs.join(', ')}</div>}
        {allow.length > 0 && <div class="dim">lands without review: {allow.join(', ')}</div>}
      </>
    ),
  },
  { title: 'Id', kind: 'optional', cell: ({ id }: PlannedTask) => id },
];

export function NewRunButton(): View {
  return (
    <Action
      label="New run"
      role="operator"
      kind="primary"
      run={async () => navigate(link('/runs/new'))}
    />
  );
}

export function NewRunView(): View {
  const { repository, cluster } = useSession();
  const missingRole = useMissingRoleReason('operator');
  const options = useData(missingRole === '' ? endpoint('/run-options') : null);
  const lede = repository !== null && (
    <>
      Agents work in private clones of <code>{escapeInvisible(repository)}</code>, on the console's
      machine
      {cluster.length > 0 && ", outside the cluster and its fleets' budgets"}. The run continues if
      the console exits.
    </>
  );
  return (
    <>
      <PageHeader title="New run" trail={[['Runs', link('/runs')]]} lede={lede || null} />
      {missingRole === '' ? (
        <Load of={options}>{(data) => <NewRun {...data} />}</Load>
      ) : (
        <Empty title="You cannot start a run">{missingRole}</Empty>
      )}
    </>
  );
}

function NewRun({ agents, files, filesTotal, costMax, costDayMax, reproduce }: Options): View {
  const configured = agents.filter(({ isPreset }) => isPreset !== true);
  const onlyChoice = [configured, agents].find(({ length }) => length === 1)?.[0]!.name;
  const draft = openFormDraft('new run');
  const formRef = useDraftedForm(draft);
  const { fields, images } = useStore(draft);
  const isFile = fields['source'] === 'file';
  const [planned, setPlanned] = useState<Planned | null>(null);
  const { isPending, problem, start } = useAction();
  // Counts the edits, so that a plan is not shown if the form has changed while it was made.
  const edits = useRef(0);
  const onEdit = (): void => {
    edits.current += 1;
    setPlanned(null);
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    const text = (name: string): string => form.get(name) as string;
    const written = {
      ...(isFile ? { file: text('file') } : { task: text('task') }),
      agents: form.getAll('agent') as string[],
      reproduce: form.has('reproduce'),
      ...(text('usd') === '' ? {} : { costMax: Math.round(Number(text('usd')) * 1e6) }),
    };
    void start(async () => {
      if (written.agents.length === 0) throw new Error('Choose at least one agent.');
      const before = edits.current;
      setPlanned(null);
      await draft.settled;
      const choice = { ...written, images: [...draft.value.images] };
      const plan = await post('/run-plans', {}, choice);
      if (edits.current === before) {
        setPlanned({ choice, plan, key: crypto.getRandomValues(new Uint32Array(4)).join('-') });
      }
    });
  };
  return (
    <div class="columns runs-new">
      <Panel title="Work">
        <form ref={formRef} class="stack" onSubmit={submit} onInput={onEdit}>
          <div class="diff-layout" role="group" aria-label="Source of the tasks">
            <button
              type="button"
              aria-pressed={!isFile}
              onClick={() => (draft.write('source', 'task'), onEdit())}
            >
              Write a task
            </button>
            <button
              type="button"
              aria-pressed={isFile}
              onClick={() => (draft.write('source', 'file'), onEdit())}
            >
              Pick a task file
            </button>
          </div>
          <label class="field" hidden={isFile}>
            Task; its first line is the title
            <textarea name="task" rows={6} required={!isFile} />
          </label>
          <label class="field" hidden={!isFile}>
            Task file
            {filesTotal > files.length &&
              ` (${formatInteger(files.length)} of ${formatInteger(filesTotal)} are suggested)`}
            <input
              name="file"
              list="task-files"
              required={isFile}
              placeholder={files[0]}
              autocomplete="off"
            />
          </label>
          <datalist id="task-files">
            {files.map((file) => (
              <option value={file} />
            ))}
          </datalist>
          <ImagePicker
            images={images}
            onChange={(change) => (onEdit(), draft.editImages(change))}
          />
          <fieldset>
            <legend>Agents</legend>
            {agents.map(({ name, description }) => (
              <label key={name}>
                <input
                  type="checkbox"
                  name="agent"
                  data-draft
                  value={name}
                  defaultChecked={name === onlyChoice}
                />
                <span>
                  <b>{name}</b> <span class="dim">{escapeInvisible(description)}</span>
                </span>
              </label>
            ))}
          </fieldset>
          <fieldset>
            <legend>Evidence</legend>
            <label>
              <input type="checkbox" name="reproduce" data-draft defaultChecked={reproduce} />
              <span>
                <b>Write a reproduction</b>{' '}
                <span class="dim">
                  Tests from the task, by an agent that never sees the change. The plan counts the
                  paid attempts that this adds.
                </span>
              </span>
            </label>
          </fieldset>
          <label class="field">
            Cost limit in USD, at most {formatCost(costMax)}
            <input name="usd" type="number" step="any" min={0} max={costMax / 1e6} />
          </label>
          {problem !== null && <Failure problem={problem} />}
          <div class="row end">
            <button
              type="submit"
              class={`button ${planned === null ? 'primary' : ''}`}
              aria-busy={isPending}
            >
              Show plan
            </button>
          </div>
        </form>
      </Panel>
      <Panel title="Plan">
        {planned === null ? (
          <p class="dim">
            The plan lists the tasks, the limits and every command. Nothing starts before you have
            seen it.
          </p>
        ) : (
          <PlanView key={planned.key} planned={planned} draft={draft} costDayMax={costDayMax} />
        )}
      </Panel>
    </div>
  );
}

/** The paid attempts that the settings for evidence add to a task, or an empty text. */
function extraAttempts({ reproduce, candidates, reviewer }: Plan): string {
  return [
    reproduce && 'a reproduction',
    candidates > 1 && `${candidates} candidates`,
    reviewer && 'a review',
  ]
    .filter(Boolean)
    .join(' and ');
}

function PlanView(props: {
  readonly planned: Planned;
  readonly draft: FormDraft;
  readonly costDayMax: number | null;
}): View {
  const { planned, draft, costDayMax } = props;
  const { least, most } = planned.plan.paidAttempts;
  const refusal = useHaltReason() || planned.plan.refusal;
  const {
    tasks,
    commands,
    notes,
    costMax,
    isDefaultLimit,
    attemptsMax,
    agentsAtOnce,
    sandbox,
    commit,
    plan,
  } = planned.plan;
  const { isPending, problem, start } = useAction();
  const top = useRef<HTMLDivElement>(null);
  // On a narrow screen the plan is below the form.
  useLayoutEffect(() => top.current!.focus(), []);
  const startRun = async (): Promise<void> => {
    const { run } = await post(
      '/runs',
      {},
      { ...planned.choice, plan },
      { 'idempotency-key': planned.key },
    );
    await draft.clear();
    toast(`Started run ${run}`);
    navigate(
      tasks.length === 1
        ? taskHref({ run, task: tasks[0]!.id }, { tab: 'diff' })
        : link(path`/runs/${run}`),
    );
  };
  const facts = {
    'Cost limit': (
      <>
        <b>{costMax === null ? 'none' : formatCost(costMax)}</b>
        {isDefaultLimit && ', counting the costs that agents report or declare'}
        {costDayMax !== null && `, or what is left of ${formatCost(costDayMax)} a day`}
      </>
    ),
    'Each task': extraAttempts(planned.plan),
    'Paid attempts': `${formatInteger(least)} if all succeed, and at most ${formatInteger(most)}, besides those for reviews, conflicts and replies`,
    Attempts: `a task is given up after ${plural(attemptsMax, 'failed attempt')}`,
    'At once': plural(agentsAtOnce, 'agent'),
    'Starts from': <code>{commit.slice(0, 9)}</code>,
    Sandbox: sandbox,
  };
  return (
    <div class="stack runs-plan" ref={top} tabindex={-1}>
      <Facts of={facts} />
      <Table label="Planned tasks" rows={tasks} columns={TASK_COLUMNS} />
      <UploadedImages images={planned.choice.images ?? []} />
      <ul class="runs-evidence" aria-label="Commands">
        {commands.map(({ what, name, command }) => (
          <li>
            <span class="dim">{name === command ? what : `${what} ${escapeInvisible(name)}`}:</span>{' '}
            <code>{escapeInvisible(command)}</code>
          </li>
        ))}
      </ul>
      {notes.map((note) => (
        <Notice>{escapeInvisible(note)}</Notice>
      ))}
      {refusal !== null && (
        <Notice tone="bad">
          This run cannot start.{' '}
          {escapeInvisible(refusal.replace(/^./, (first) => first.toUpperCase()))}
        </Notice>
      )}
      {problem !== null && <Failure problem={problem} />}
      <div class="row end">
        <button
          type="button"
          class="button primary"
          disabled={refusal !== null}
          aria-busy={isPending}
          onClick={() => void start(startRun)}
        >
          Start {plural(tasks.length, 'task')}
        </button>
      </div>
    </div>
  );
}
