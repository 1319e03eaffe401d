/**
 * The buttons that retry a dead letter, and the stack trace of its error. If a retry would repeat finished steps, the user must
 * confirm it first.
 */
import { Action, call, Code, type Endpoint, Load, type Schema, useData, type View } from '../../ui.ts';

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
  const confirm = repeats ? { title: 'Start this message again?', body: <RetryPlan address={address} /> } : undefined;
  const run = (): Promise<Retried> => retry(`${address}/retry`);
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
  const confirm = { title: 'Start this message again?', body: <RetryPlan address={`${address}?restart=true`} /> };
  const run = (): Promise<Retried> => retry(`${address}/retry?restart=true`);
  return <Action label="Start again…" role="operator" disabled={disabled} confirm={confirm} run={run} done={done} />;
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

/** The server's description of what a retry would keep and what it would run again. */
function RetryPlan({ address }: { readonly address: string }): View {
  const letter = useData(address as Endpoint<Schema<'GetDeadLetterResponse'>>);
  return <Load of={letter}>{(found) => <p>{found.retry?.summary ?? 'It is delivered again.'}</p>}</Load>;
}
