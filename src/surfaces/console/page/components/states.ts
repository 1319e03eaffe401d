/** The loading, empty, error and disconnected states of a resource. */
import { html } from 'htm/preact/standalone';
import type { Problem } from '../api.ts';
import type { Content, View } from '../figures.ts';
import type { Resource } from '../resources.ts';

export interface LoadProps<T> {
  readonly of: Resource<T>;
  /** Shown for an empty array, a page without items, or null. */
  readonly empty?: Content;
  readonly children: (data: T) => Content;
}

/** `children` is called while drawing, so it must not use hooks itself. */
export function Load<T>({ of, empty, children }: LoadProps<T>): View {
  const { state, data, problem, reload } = of;
  const isEmpty =
    empty !== undefined &&
    (data === null || ((data as { items?: [] } | undefined)?.items ?? (data as [] | undefined))?.length === 0);
  return html`<div class="load" data-state=${state}>
    ${state === 'loading' && html`<div class="skeleton" role="status"><span class="hidden">Loading</span><i></i><i></i><i></i></div>`}
    ${
      problem !== null &&
      (state === 'error' || data === undefined) &&
      html`<${Failure} problem=${problem}>
        ${data !== undefined && html`<span class="dim">The data below may be out of date.</span>`}
        <button type="button" class="button" onClick=${reload}>Try again</button>
      <//>`
    }
    ${data !== undefined && (isEmpty ? empty : children(data))}
  </div>`;
}

/** `command` is what would fill the view. */
export function Empty(props: { readonly title: string; readonly command?: string; readonly children?: Content }): View {
  return html`<div class="empty">
    <b>${props.title}</b>
    ${props.children !== undefined && html`<p>${props.children}</p>`}
    ${props.command !== undefined && html`<code>${props.command}</code>`}
  </div>`;
}

export function Failure({ problem, children }: { readonly problem: Problem; readonly children?: Content }): View {
  const { detail, details = [], next = '' } = problem;
  return html`<div class="notice failure tone-bad" role="alert">
    <b>${detail}</b>
    ${details.map((line) => html`<span>${line}</span>`)}
    ${next !== '' && html`<span>${next.startsWith('skein ') ? html`Next: <code>${next}</code>` : next}</span>`} ${children}
  </div>`;
}
