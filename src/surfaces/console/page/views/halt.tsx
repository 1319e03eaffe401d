/**
 * The halt button, its dialog, and the banner of active halts. A halt is an operator's order that
 * stops a scope, such as one fleet or everything, until it is resumed.
 */
import { openFormDraft } from '../form-drafts.ts';
import { displayName, withDisplayNames } from '../../../../core/structures/plain-names.ts';
import { Store, useStore } from '../store.ts';
import {
  Action,
  type Area,
  Badge,
  type Content,
  Dialog,
  endpoint,
  Failure,
  HoldButton,
  Icon,
  link,
  Load,
  Notice,
  plural,
  post,
  type Schema,
  useAction,
  useData,
  useMissingRoleReason,
  useShortcut,
  useState,
  type View,
  escapeInvisible,
} from '../ui.ts';
import { HaltedRuns, resumeChosenRuns } from './runs/runs-halted.tsx';
import './halt.css';

export type Halt = Schema<'Halt'>;
type Plan = Schema<'HaltPlan'>;
type Report = Schema<'HaltReport'>;

const BANNER_MS = 2000;
const BANNER_HALTS = 3;
const LEVELS = [
  ['REDUCING', 'Reduce', 'finish running work, start nothing new'],
  ['HALTED', 'Halt', 'stop every program now, keep saved state'],
] as const;

/** The scope with which the dialog opens, or null while it is closed. */
const dialogScope = new Store<string | null>(null);

export const HALT: Area = {
  Toolbar: HaltButton,
  Banner: HaltBanner,
};

export function openHalt(scope = 'global'): void {
  dialogScope.set(scope);
}

/** A title such as `Fleet support is halted`. */
export function haltTitle({ scope, level }: Pick<Halt, 'scope' | 'level'>): string {
  return `${scopeName(scope)} is ${level.toLowerCase()}`;
}

function orderedBy({ by, reason }: Halt): string {
  return escapeInvisible(reason === '' ? `by ${by}` : `by ${by}: ${reason}`);
}

function scopeName(scope: string): string {
  if (scope === 'global') return 'Everything';
  return scope
    .replace(/^host\/flow\//, 'Fleet ')
    .replace(/^agent\//, 'Agent ')
    .replace(/^run\//, 'Run ');
}

/**
 * The button that lifts a halt. A halt that is not `resumable` here is permanent, or must be lifted
 * with the command `halt.next`. In the response, `over` means that the halt is lifted, and `still`
 * lists other halts that remain.
 */
export function Resume({ halt }: { readonly halt: Halt }): View {
  if (!halt.resumable) {
    return halt.next === '' ? (
      <span class="dim">This halt is permanent.</span>
    ) : (
      <code>{halt.next}</code>
    );
  }
  type Resumed = Schema<'ResumeHaltResponse'>;
  const done = ({ over, confirmed, needs, still }: Resumed): string =>
    over
      ? `${halt.id} is lifted.${still.length === 0 ? '' : ` Still in force: ${still.join(', ')}.`}`
      : `${halt.id} is still active: ${confirmed.length} of ${needs} operators have confirmed. The others run ${halt.next} with their keys.`;
  const body = (
    <>
      <p>
        {haltTitle(halt)} {orderedBy(halt)}. Once the halt is lifted, work can start again
        {halt.cluster && ' on every node'}
        {halt.scope.startsWith('run/') ? '.' : ', and fleets continue by themselves.'}
      </p>
      {!halt.cluster && <HaltedRuns halt={halt.id} />}
    </>
  );
  const run = async (
    reason: string,
    fields: Readonly<Record<string, string>>,
  ): Promise<Resumed> => {
    const lifted = await post(
      '/halts/{halt}/resume',
      { halt: halt.id },
      { reason, cluster: halt.cluster },
    );
    await resumeChosenRuns(fields);
    return lifted;
  };
  return (
    <Action
      label="Lift halt…"
      role="approver"
      confirm={{
        title: `Lift ${halt.id}?`,
        body,
        comment: 'optional',
        draft: `lift ${halt.cluster} ${halt.id}`,
      }}
      run={run}
      done={done}
    />
  );
}

function HaltBanner(): View | null {
  const {
    items = [],
    total = 0,
    unreadable = [],
  } = useData(endpoint('/halts', { limit: BANNER_HALTS }), BANNER_MS).data ?? {};
  if (total + unreadable.length === 0) return null;
  const row = (halt: Halt): View => (
    <div class="row" key={`${halt.cluster} ${halt.id}`}>
      <span>
        <b>{haltTitle(halt)}</b>
        {` ${orderedBy(halt)} (${halt.id})`}
      </span>
      <Resume halt={halt} />
    </div>
  );
  return (
    <div class="notice tone-bad halted" role="alert">
      {items.map(row)}
      {total > items.length && (
        <a href={link('/inbox', { kind: 'halt' })}>{plural(total - items.length, 'more halt')}</a>
      )}
      {unreadable.map((why) => (
        <span>
          <b>There may be halts that are not shown:</b>
          {` ${why}`}
        </span>
      ))}
    </div>
  );
}

function HaltButton(): View {
  const scope = useStore(dialogScope);
  useShortcut('H', 'Halt work', () => openHalt());
  return (
    <>
      <button type="button" class="button danger halt" onClick={() => openHalt()}>
        <Icon name="stop" />
        Halt…
      </button>
      {scope !== null && <HaltDialog first={scope} close={() => dialogScope.set(null)} />}
    </>
  );
}

/**
 * The form for ordering a halt, and afterwards its report. `first` is the initial scope. The *plan*
 * is the server's preview of whom the halt would reach and who could lift it. The halt button does
 * not wait for the plan, because a halt must work even while the plan cannot be read.
 */
function HaltDialog({
  first,
  close,
}: {
  readonly first: string;
  readonly close: () => void;
}): View {
  const [scope, setScope] = useState(first);
  const [level, setLevel] = useState<'REDUCING' | 'HALTED'>('HALTED');
  const draft = openFormDraft('halt');
  const reason = useStore(draft).fields['reason'] ?? '';
  const [report, setReport] = useState<Report | null>(null);
  const availableScopes = useData(endpoint('/halts/plan', { scope: 'global' })).data?.scopes ?? [];
  const plan = useData(endpoint('/halts/plan', { scope }));
  const { isPending, problem, start } = useAction();
  const missingRoleReason = useMissingRoleReason('operator');
  const inputValue = (event: Event): string => (event.target as HTMLInputElement).value;
  const submitHalt = (): void =>
    void start(async () => {
      setReport(await post('/halts', {}, { scope, level, reason }));
      await draft.clear();
    });
  const form = (
    <>
      <fieldset>
        <legend>Level</legend>
        {LEVELS.map(([value, name, effect]) => (
          <label>
            <input
              type="radio"
              name="level"
              checked={level === value}
              onChange={() => setLevel(value)}
            />
            <span>
              <b>{displayName(name)}</b>
              {` ${effect}`}
            </span>
          </label>
        ))}
      </fieldset>
      <label class="field">
        Scope
        <select onChange={(event: Event) => setScope(inputValue(event))}>
          {[...new Set(['global', ...availableScopes, first, scope])].map((one) => (
            <option key={one} value={one} selected={one === scope}>
              {scopeName(one)}
            </option>
          ))}
        </select>
      </label>
      <label class="field">
        Reason (optional)
        <input
          maxlength={500}
          value={reason}
          onInput={(event: Event) => draft.write('reason', inputValue(event))}
        />
      </label>
      <Load of={plan}>{planText}</Load>
      {missingRoleReason !== '' && <Notice>{missingRoleReason}</Notice>}{' '}
      {problem !== null && <Failure problem={problem} />}
    </>
  );
  return (
    <Dialog title={report === null ? 'Halt work?' : haltTitle(report)} onClose={close}>
      {report === null && form}
      <div class="stack halt-report" role="status">
        {report === null ? isPending && 'Waiting for the acknowledgements…' : reportText(report)}
      </div>
      <div class="row end">
        <button type="button" class="button" onClick={close}>
          {report === null && !isPending ? 'Keep running' : 'Close'}
        </button>
        <HoldButton
          disabled={missingRoleReason !== '' || isPending || report !== null}
          onHeld={submitHalt}
        >
          {level === 'HALTED' ? 'Hold to halt' : 'Hold to reduce'}
        </HoldButton>
      </div>
    </Dialog>
  );
}

function planText({ cluster, participants, resumeNeeds, roles, serverCanResume }: Plan): Content {
  const names = participants.map(({ name, live }) => (live ? name : `${name} (not running)`));
  const reach = cluster ? `The order goes to ${plural(names.length, 'node')}` : 'It reaches';
  const keys = `To lift it, ${plural(resumeNeeds, 'operator')} (${roles.join(', ')}) must sign`;
  const resume = !serverCanResume
    ? `${keys} on the command line. This console cannot.`
    : resumeNeeds === 1
      ? 'An approver can lift it here.'
      : `${keys}. This console counts as one.`;
  const reachText =
    names.length === 0
      ? 'Nothing is running in this scope; the halt blocks the next start.'
      : `${reach}: ${names.map(displayName).join(', ')}.`;
  return <p class="dim halt-plan">{`${reachText} ${resume}`}</p>;
}

/**
 * Lists each host's answer. `left` is what it could not stop, and `everybody` means that all
 * acknowledged and nothing is left running.
 */
function reportText({ id, everybody, answers, warnings }: Report): Content {
  const acknowledged = answers.filter(({ state }) => state === 'acknowledged').length;
  const summary =
    answers.length === 0
      ? 'Nothing was running.'
      : `${acknowledged} of ${answers.length} acknowledged.`;
  const answer = ({ name, state, stopped, left, detail }: Report['answers'][number]): View => (
    <li class="row">
      <Badge tone={state === 'acknowledged' && left.length === 0 ? 'ok' : 'bad'}>{state}</Badge>
      <b>{name}</b>
      <span class="dim">
        {stopped.length > 0 && `stopped ${plural(stopped.length, 'activity', 'activities')} `}
        {detail}
      </span>
      {left.length > 0 && <span class="tone-bad toned">did not stop {left.join(', ')}</span>}
    </li>
  );
  return (
    <>
      <Notice
        tone={everybody && warnings.length === 0 ? 'ok' : 'bad'}
      >{`${id} is in force. ${summary}`}</Notice>
      {warnings.map((warning) => (
        <Notice tone="bad">{withDisplayNames(warning)}</Notice>
      ))}
      {answers.length > 0 && <ul class="halt-list">{answers.map(answer)}</ul>}
    </>
  );
}
