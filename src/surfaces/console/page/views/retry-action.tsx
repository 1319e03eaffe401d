/** The buttons that retry a dead letter, and the error behind it. A retry that would repeat finished steps is confirmed first. */
import { Action, api, Code, Load, useData, type View } from '../ui.ts';

export interface Thrown {
  readonly name: string;
  readonly message: string;
  readonly stack?: string;
  readonly cause?: Thrown;
}

interface RetryProps {
  /** The path of the dead letter. */
  readonly address: string;
  readonly repeats: boolean;
  readonly done: (result: { readonly done: string }) => string;
  readonly kind?: 'primary';
  readonly disabled?: string | false;
}

export function retryAction({ address, repeats, done, kind, disabled }: RetryProps): View {
  const confirm = repeats ? { title: 'Start this message again?', body: <RetryPlan address={address} /> } : undefined;
  const run = (): Promise<unknown> => api.post(`${address}/retry`);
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

export function restartAction({ address, done, disabled }: Omit<RetryProps, 'repeats'>): View {
  const confirm = { title: 'Start this message again?', body: <RetryPlan address={`${address}?restart=true`} /> };
  const run = (): Promise<unknown> => api.post(`${address}/retry?restart=true`);
  return <Action label="Start again…" role="operator" disabled={disabled} confirm={confirm} run={run} done={done} />;
}

export function stackTrace(error: Thrown | undefined): View | false {
  const textOf = ({ name, message, stack = '', cause }: Thrown): string =>
    [
      `${name}: ${message}`,
      ...stack.split('\n').filter((line) => /^\s+at /.test(line)),
      ...(cause === undefined ? [] : [`caused by ${textOf(cause)}`]),
    ].join('\n');
  return error !== undefined && <Code label="Stack trace" text={textOf(error)} />;
}

function RetryPlan({ address }: { readonly address: string }): View {
  type Letter = { readonly retry?: { readonly summary: string } };
  const letter = useData<Letter>(address);
  return <Load of={letter}>{({ retry }: Letter) => <p>{retry?.summary ?? 'It is delivered again.'}</p>}</Load>;
}
