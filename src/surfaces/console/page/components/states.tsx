/** The loading, empty, error and disconnected states of a resource. */
import type { Content, View } from '../format.ts';
import type { Resource } from '../resources.ts';
import { Failure } from './failure.tsx';

export interface LoadProps<T> {
  readonly of: Resource<T>;
  /** Shown for an empty array, a page without items, or null. */
  readonly empty?: Content;
  readonly children: (data: T) => Content;
}

/**
 * Renders a resource according to its state. `children` is called as a plain function, so it must
 * not use hooks.
 */
export function Load<T>({ of, empty, children }: LoadProps<T>): View {
  const { state, data, problem, reload } = of;
  const isEmpty =
    empty !== undefined &&
    (data === null ||
      ((data as { items?: [] } | undefined)?.items ?? (data as [] | undefined))?.length === 0);
  return (
    <div class="load" data-state={state}>
      {state === 'loading' && (
        <div class="skeleton" role="status">
          <span class="hidden">Loading</span>
          <i />
          <i />
          <i />
        </div>
      )}
      {problem !== null && (state === 'error' || data === undefined) && (
        <Failure problem={problem}>
          {data !== undefined && <span class="dim">The data below may be out of date.</span>}
          <button type="button" class="button" onClick={reload}>
            Try again
          </button>
        </Failure>
      )}
      {data !== undefined && (isEmpty ? empty : children(data))}
    </div>
  );
}

/**
 * The placeholder for an empty view. `command` is a CLI command that would create something to
 * show.
 */
export function Empty(props: {
  readonly title: string;
  readonly command?: string;
  readonly children?: Content;
}): View {
  return (
    <div class="empty">
      <b>{props.title}</b>
      {props.children !== undefined && <p>{props.children}</p>}
      {props.command !== undefined && <code>{props.command}</code>}
    </div>
  );
}
