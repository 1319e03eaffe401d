/** The static parts of a view: its header, figures, panels, tabs and labels. */
import { useLayoutEffect } from 'preact/hooks';
import type { Content, Tone, View } from '../format.ts';
import { linkHere, useQuery } from '../router.ts';

export interface PageHeaderProps {
  readonly title: string;
  /** The breadcrumbs, as label and href. Escape goes to the last one. */
  readonly trail?: readonly (readonly [label: string, href: string])[];
  /** Shown beside the title, such as a badge. */
  readonly status?: Content;
  readonly lede?: Content;
  /** The page's action buttons. */
  readonly children?: Content;
}

export function PageHeader({ title, trail = [], status, lede, children }: PageHeaderProps): View {
  useLayoutEffect(() => void (document.title = `${title} · Skein`), [title]);
  return (
    <div class="page-head">
      <div>
        {trail.length > 0 && (
          <nav class="trail" aria-label="Breadcrumb">
            {trail.map(([label, href]) => (
              <a href={href}>{label}</a>
            ))}
          </nav>
        )}
        <div class="row">
          <h1>{title}</h1>
          {status}
        </div>
        {lede != null && <p class="lede">{lede}</p>}
      </div>
      <div class="row">{children}</div>
    </div>
  );
}

export interface Stat {
  readonly label: string;
  readonly value: Content;
  /** Small text after the value, such as a unit or `of $5.00`. */
  readonly note?: Content;
  readonly tone?: Tone;
  /** Draws a meter that is filled to this share, from 0 to 1. */
  readonly share?: number;
  /** A link to the list of what the figure counts. */
  readonly href?: string | undefined;
}

/** A row of key figures. Items that are false or null are left out. */
export function Stats({ items }: { readonly items: readonly (Stat | false | null)[] }): View {
  const tile = ({ label, value, note, tone, share, href }: Stat): View => (
    <div class={tone && `tone-${tone}`}>
      <dt>{href === undefined ? label : <a href={href}>{label}</a>}</dt>
      <dd>
        <b>{value}</b> <small>{note}</small>
        {share !== undefined && (
          <span class="meter">
            <i style={{ width: `${Math.min(1, share) * 100}%` }} />
          </span>
        )}
      </dd>
    </div>
  );
  return <dl class="stats">{items.map((item) => item && tile(item))}</dl>;
}

/** Labels and values. Values that are undefined, null, false or empty are left out. */
export function Facts({ of }: { readonly of: Readonly<Record<string, Content>> }): View {
  const given = Object.entries(of).filter(
    ([, value]) => value != null && value !== false && value !== '',
  );
  return (
    <dl class="facts">
      {given.map(([label, value]) => (
        <>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </>
      ))}
    </dl>
  );
}

export function Panel(props: {
  readonly title: Content;
  readonly actions?: Content;
  readonly children: Content;
}): View {
  return (
    <section class="panel">
      <div class="panel-head">
        <h2>{props.title}</h2>
        <div class="row">{props.actions}</div>
      </div>
      {props.children}
    </section>
  );
}

/**
 * A view with a side panel, which is left out while `aside` is empty and moves below on narrow
 * screens.
 */
export function Split(props: {
  readonly aside: Content;
  readonly label: string;
  readonly children: Content;
}): View {
  return (
    <div class="split">
      <div class="stack">{props.children}</div>
      {Boolean(props.aside) && (
        <section class="panel side" aria-label={props.label} tabindex={0}>
          {props.aside}
        </section>
      )}
    </div>
  );
}

export function Badge({
  tone = 'idle',
  children,
}: {
  readonly tone?: Tone;
  readonly children: Content;
}): View {
  return <span class={`badge tone-${tone}`}>{children}</span>;
}

export function Notice({
  tone = 'idle',
  children,
}: {
  readonly tone?: Tone;
  readonly children: Content;
}): View {
  return <div class={`notice tone-${tone}`}>{children}</div>;
}

export interface Tab {
  readonly id: string;
  readonly label: string;
  readonly count?: number | string;
  /** Default: this view, with the id as its query parameter. */
  readonly href?: string;
}

/**
 * Links between the parts of a view. `current` defaults to the query parameter, else to the first
 * tab.
 */
export function Tabs(props: {
  readonly tabs: readonly Tab[];
  readonly param?: string;
  readonly current?: string;
  readonly label?: string;
}): View {
  const { tabs, param = 'tab', label = 'Tabs' } = props;
  const given = useQuery()[param];
  const current = props.current ?? (tabs.find(({ id }) => id === given) ?? tabs[0])?.id;
  const step = (event: KeyboardEvent): void => {
    const { nextElementSibling, previousElementSibling } = event.target as Element;
    const other = { ArrowRight: nextElementSibling, ArrowLeft: previousElementSibling }[event.key];
    if (other instanceof HTMLElement) other.focus();
  };
  return (
    <nav class="tabs" aria-label={label} onKeyDown={step}>
      {tabs.map((tab) => (
        <a
          key={tab.id}
          href={tab.href ?? linkHere({ [param]: tab.id })}
          aria-current={tab.id === current}
        >
          {tab.label} {tab.count !== undefined && <span class="count">{tab.count}</span>}
        </a>
      ))}
    </nav>
  );
}
