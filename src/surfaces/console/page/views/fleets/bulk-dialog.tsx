/**
 * The dialog of a bulk action. It shows a plan, acts in batches on exactly the targets in that
 * plan, and reports their outcomes.
 */
import { overlay } from '../../components/dialog.tsx';
import {
  Action,
  type Content,
  Dialog,
  Failure,
  Notice,
  plural,
  useAction,
  useRef,
  useState,
  type View,
  formatInteger,
} from '../../ui.ts';
import { notices } from './fleets-parts.tsx';
import '../search/search.css';

const PER_REQUEST = 100;

/**
 * The number of targets with one outcome. `text` describes the outcome, and is shown after the
 * number.
 */
export interface Tally {
  readonly text: string;
  readonly count: number;
  readonly tone: 'ok' | 'idle' | 'bad';
}

/**
 * What a bulk action will do. `verb` and `noun` form the title, as in "Retry 3 dead letters?", and
 * `body` describes the effects. `run` acts on one batch of `targets`.
 */
export interface BulkPlan<T> {
  readonly verb: string;
  readonly noun: string;
  readonly targets: readonly T[];
  readonly body: Content;
  readonly warnings: readonly string[];
  readonly isDangerous: boolean;
  readonly run: (targets: T[]) => Promise<readonly Tally[]>;
}

export function BulkAction<T>({
  plan,
  ...button
}: {
  readonly label: string;
  readonly kind?: 'primary';
  readonly disabled?: string | false;
  readonly plan: () => Promise<BulkPlan<T>>;
}): View {
  const open = async (): Promise<void> => {
    const planned = await plan();
    // Never replace a plan that the user is reading.
    if (overlay.value === null) overlay.set(<BulkDialog plan={planned} />);
  };
  return <Action {...button} role="operator" run={open} />;
}

function mergeTallies(tallies: readonly Tally[]): Tally[] {
  const sums = new Map<string, Tally>();
  for (const one of tallies) {
    sums.set(one.text, { ...one, count: one.count + (sums.get(one.text)?.count ?? 0) });
  }
  return [...sums.values()].filter(({ count }) => count > 0);
}

function BulkDialog<T>({ plan }: { readonly plan: BulkPlan<T> }): View {
  const { verb, noun, targets, body, warnings, isDangerous, run } = plan;
  const { isPending, problem, start } = useAction();
  const [{ done, tallies }, setProgress] = useState({ done: 0, tallies: [] as readonly Tally[] });
  const control = useRef({ isStopped: false, isClosed: false }).current;
  const remaining = targets.length - done;
  const close = (): void => {
    Object.assign(control, { isStopped: true, isClosed: true });
    overlay.set(null);
  };
  // Runs the remaining batches until the user stops. If the dialog was closed meanwhile, it throws,
  // so that `useAction` reports the interruption in a toast.
  const runBatches = async (): Promise<void> => {
    let at = done;
    for (control.isStopped = false; at < targets.length && !control.isStopped;) {
      const batch = targets.slice(at, at + PER_REQUEST);
      const more = await run(batch);
      at += batch.length;
      setProgress((old) => ({
        done: old.done + batch.length,
        tallies: mergeTallies([...old.tallies, ...more]),
      }));
    }
    if (control.isClosed) {
      throw new Error(
        `${verb} was interrupted after ${formatInteger(at)} of ${plural(targets.length, noun)}.`,
      );
    }
  };
  const title =
    targets.length === 0
      ? `No ${noun} matches`
      : `${verb} ${plural(targets.length, noun)}${done === 0 ? '?' : ''}`;
  return (
    <Dialog title={title} onClose={close}>
      {done === 0 && remaining > 0 && body}
      {notices(warnings)}
      {(isPending || done > 0) && (
        <div class="stack" role="status">
          {remaining > 0 && (
            <progress
              class="bulk-progress"
              aria-label="Progress"
              max={targets.length}
              value={done}
            />
          )}
          {tallies.map(({ text, count, tone }) => (
            <Notice tone={tone}>
              <b>{formatInteger(count)}</b> {text}
            </Notice>
          ))}
        </div>
      )}
      {problem !== null && (
        <Failure problem={problem}>
          The outcome for {formatInteger(Math.min(remaining, PER_REQUEST))} of the remaining{' '}
          {formatInteger(remaining)} is unknown. Continuing is safe.
        </Failure>
      )}
      <div class="row end">
        <button
          type="button"
          class="button"
          onClick={isPending ? () => void (control.isStopped = true) : close}
        >
          {isPending ? 'Stop' : 'Close'}
        </button>
        {remaining > 0 && (
          <button
            type="button"
            class={`button ${isDangerous ? 'danger' : 'primary'}`}
            aria-busy={isPending}
            onClick={() => void start(runBatches)}
          >
            {verb} {done > 0 && 'the remaining '}
            {formatInteger(remaining)}
          </button>
        )}
      </div>
    </Dialog>
  );
}
