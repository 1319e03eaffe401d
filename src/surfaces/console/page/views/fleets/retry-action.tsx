/**
 * The buttons that retry a dead letter, and the stack trace of its error. If a retry would repeat
 * finished steps, the user must confirm it first.
 */
import {
  Action,
  call,
  Code,
  type Endpoint,
  Load,
  type Schema,
  useData,
  type View,
  withQuery,
} from '../../ui.ts';

export interface Thrown {
  readonly name: string;
  readonly message: string;
  readonly stack?: string;
  readonly cause?: Thrown;
}

type Retried = Schema<'RetryDeadLetterResponse'>;

interface RetryProps {
  /** The API path of the dead letter. */
  readonly address: string;
  /** Whether a retry would run finished steps again. */
  readonly repeats: boolean;
  /** Returns the text of the toast that is shown after the retry was accepted. */
  readonly done: (result: { readonly done: string }) => string;
  readonly kind?: 'primary';
  /** The reason why the button is disabled, or false. */
  readonly disabled?: string | false;
}

export function retryAction({ address, repeats, done, kind, disabled }: RetryProps): View {
  const confirm = repeats
    ? { title: 'Start this message again?', body: <RetryPlan address={address} /> }
    : undefined;
  const run = (_: string, { from }: Readonly<Record<string, string>>): Promise<Retried> =>
    retry(withQuery(`${address}/retry`, { from }));
  return (
    <Action
      label={repeats ? 'Retry…' : 'Retry'}
      role="operator"
      kind={kind}
      disabled={disabled}
      confirm={confirm}
      run={run}
      done={done}
    />
  );
}

/** The button that starts the message again from the beginning, and so repeats all its steps. */
export function restartAction({ address, done, disabled }: Omit<RetryProps, 'repeats'>): View {
  const confirm = {
    title: 'Start this message again?',
    body: <RetryPlan address={address} isRestart />,
  };
  const run = (): Promise<Retried> => retry(`${address}/retry?restart=true`);
  return (
    <Action
      label="Start again…"
      role="operator"
      disabled={disabled}
      confirm={confirm}
      run={run}
      done={done}
    />
  );
}

export function stackTrace(error: Thrown | undefined): View | false {
  const formatError = ({ name, message, stack = '', cause }: Thrown): string =>
    [
      `${name}: ${message}`,
      ...stack.split('\n').filter((line) => /^\s+at /.test(line)),
      ...(cause === undefined ? [] : [`caused by ${formatError(cause)}`]),
    ].join('\n');
  return error !== undefined && <Code label="Stack trace" text={formatError(error)} />;
}

function retry(path: string): Promise<Retried> {
  return call(`/api/v1${path}`, { method: 'POST', body: {} });
}

interface RetryPlanProps {
  readonly address: string;
  /** The first step to repeat. */
  readonly from?: string;
  readonly isRestart?: true;
}

/** The server's description of what a retry would keep and what it would run again. */
function RetryPlan({ address, from, isRestart }: RetryPlanProps): View {
  const letter = useData(
    withQuery(address, { from, restart: isRestart }) as Endpoint<Schema<'GetDeadLetterResponse'>>,
  );
  const describe = ({ needsFrom, retry: plan }: Schema<'GetDeadLetterResponse'>): View =>
    // A plain retry would only replay the stored failure, so the failed step and those after it run
    // again.
    needsFrom !== undefined && from === undefined && isRestart !== true ? (
      <RetryPlan address={address} from={needsFrom} />
    ) : (
      <>
        <p>{plan?.summary ?? 'It is delivered again.'}</p>
        {from !== undefined && <input type="hidden" name="from" value={from} />}
      </>
    );
  return <Load of={letter}>{describe}</Load>;
}
