/**
 * Buttons that change something: the role they need, a confirmation, and their pending and failed
 * states.
 */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type Problem, toProblem } from '../api.ts';
import { openFormDraft, useDraftedForm } from '../form-drafts.ts';
import type { Content, View } from '../format.ts';
import { IS_REPORT } from '../is-report.ts';
import { type Role, useMissingRoleReason } from '../session.ts';
import { refreshAll } from '../sources.ts';
import { Dialog, overlay, toast } from './dialog.tsx';
import { describeProblem, Failure } from './failure.tsx';

export interface Confirmation {
  readonly title: string;
  /** Explains the consequences. It may contain further inputs, each of which needs a `name`. */
  readonly body?: Content;
  readonly comment?: 'optional' | 'required';
  /**
   * Names the action and its subject. What was typed is kept under this name until the action
   * succeeds.
   */
  readonly draft?: string;
}

export interface ActionProps<T> {
  readonly label: string;
  readonly role: Role;
  /** Receives the dialog's comment and its named inputs. Throws to report a failure. */
  readonly run: (comment: string, fields: Readonly<Record<string, string>>) => Promise<T>;
  readonly confirm?: Confirmation;
  /** The toast to show after success. */
  readonly done?: string | ((result: T) => Content);
  readonly kind?: 'primary' | 'danger';
  /** Disables the button, with the reason to show. */
  readonly disabled?: string | false;
}

/**
 * A button that runs an action, after a confirmation dialog if `confirm` is set. The dialog keeps
 * the props from the moment it was opened, so that a later data update cannot change what the user
 * confirms.
 */
export function Action<T>(props: ActionProps<T>): View | null {
  const { label, role, confirm, kind = '', disabled } = props;
  const reason = useMissingRoleReason(role) || disabled || '';
  const { isPending, problem, start } = useAction();
  const press = (): void => {
    if (reason !== '') toast(reason, 'idle');
    else if (confirm === undefined) void start(() => perform(props, {}));
    // The key gives it a state of its own if it replaces another action's dialog.
    else overlay.set(<Confirm key={label} action={props} />);
  };
  if (IS_REPORT) return null;
  return (
    <>
      <button
        type="button"
        class={`button ${kind}`}
        title={reason || undefined}
        aria-disabled={reason !== ''}
        aria-busy={isPending}
        onClick={press}
      >
        {label}
      </button>
      {problem !== null && <Failure problem={problem} />}
    </>
  );
}

export interface ActionState {
  readonly isPending: boolean;
  readonly problem: Problem | null;
  /**
   * Runs `work`, unless an action is already pending. Afterwards all data on screen is reloaded.
   */
  readonly start: (work: () => Promise<unknown>) => Promise<void>;
}

/** The state of an action, for forms that cannot use the `Action` button. */
export function useAction(): ActionState {
  const [state, setState] = useState<Omit<ActionState, 'start'>>({
    isPending: false,
    problem: null,
  });
  // Mutable copies of the state, which `start` can read at once and after the component has been
  // unmounted.
  const live = useRef({ isPending: false, isShown: true }).current;
  useLayoutEffect(() => () => void (live.isShown = false), []);
  const start = async (work: () => Promise<unknown>): Promise<void> => {
    if (live.isPending) return;
    live.isPending = true;
    setState({ isPending: true, problem: null });
    const problem = await work().then(() => null, toProblem);
    live.isPending = false;
    if (live.isShown) setState({ isPending: false, problem });
    else if (problem !== null) toast(describeProblem(problem)[0], 'bad');
    refreshAll();
  };
  return { ...state, start };
}

async function perform<T>(
  { run, done }: ActionProps<T>,
  fields: Readonly<Record<string, string>>,
): Promise<void> {
  const result = await run(fields['comment']?.trim() ?? '', fields);
  if (done !== undefined) toast(typeof done === 'string' ? done : done(result));
}

function Confirm<T>({ action }: { readonly action: ActionProps<T> }): View {
  const { title, body, comment } = action.confirm!;
  const { isPending, problem, start } = useAction();
  const subject = action.confirm?.draft;
  const draft = subject === undefined ? undefined : openFormDraft(subject);
  const form = useDraftedForm(draft);
  // `overlay` holds the page's one open dialog. Close it only if it is still this dialog.
  const thisDialog = useRef(overlay.value).current;
  const close = (): void => overlay.set(overlay.value === thisDialog ? null : overlay.value);
  const submit = (event: Event): void => {
    event.preventDefault();
    const fields = Object.fromEntries(new FormData(event.target as HTMLFormElement)) as Record<
      string,
      string
    >;
    void start(async () => {
      await perform(action, fields);
      void draft?.clear();
      close();
    });
  };
  return (
    <Dialog title={title} onClose={close}>
      <form ref={form} class="stack" onSubmit={submit}>
        {typeof body === 'string' ? <p>{body}</p> : body}
        {comment !== undefined && (
          <label class="field">
            {comment === 'optional' ? 'Comment (optional)' : 'Comment'}
            <textarea name="comment" rows={3} required={comment === 'required'} />
          </label>
        )}
        {problem !== null && <Failure problem={problem} />}
        <div class="row end">
          <button type="button" class="button" onClick={close}>
            Close
          </button>
          <button type="submit" class={`button ${action.kind ?? 'primary'}`} aria-busy={isPending}>
            {action.label.replace(/…$/, '')}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
