/** Components that display values of any size from users and agents: JSON, plain text and times. */
import { useState } from 'preact/hooks';
import { plural, type View, escapeInvisible, formatInteger } from '../format.ts';
import { Store, useStore } from '../store.ts';
import { toast } from './dialog.tsx';
import './values.css';

/**
 * How much is shown before a "Show more" button: entries of an object or array, characters of a
 * JSON string, and of plain text.
 */
const ENTRIES_PER_STEP = 100;
const STRING_CHARS = 500;
const TEXT_CHARS = 20_000;
/** A remainder that is shorter than the "Show more" button is shown instead of the button. */
const BUTTON_CHARS = 32;
/**
 * A nested JSON value starts expanded if it is less deep than this and has at most
 * `OPEN_ENTRIES_MAX` entries.
 */
const OPEN_DEPTH = 2;
const OPEN_ENTRIES_MAX = 20;

/** A collapsible JSON tree that renders only the expanded parts. */
export function Json({
  value,
  label = 'JSON',
}: {
  readonly value: unknown;
  readonly label?: string;
}): View {
  return (
    <div class="code json" role="group" aria-label={label} tabindex={0}>
      <Copy text={() => JSON.stringify(value, null, 2)} label={label} />
      <Entry value={value} depth={0} />
    </div>
  );
}

function Entry({
  name,
  value,
  depth,
}: {
  readonly name?: string;
  readonly value: unknown;
  readonly depth: number;
}): View {
  const keys = typeof value === 'object' && value !== null ? Object.keys(value) : [];
  const [isOpen, setOpen] = useState(
    depth === 0 || (depth < OPEN_DEPTH && keys.length <= OPEN_ENTRIES_MAX),
  );
  const [shown, setShown] = useState(ENTRIES_PER_STEP);
  const label = name !== undefined && (
    <span class="dim">
      <Clipped text={name} chars={STRING_CHARS} />:{' '}
    </span>
  );
  if (keys.length === 0) {
    return (
      <div>
        {label}
        <span class={`json-${typeof value}`}>
          <Clipped text={JSON.stringify(value) ?? 'none'} chars={STRING_CHARS} />
        </span>
      </div>
    );
  }
  const size = Array.isArray(value)
    ? `[${plural(keys.length, 'item')}]`
    : `{${plural(keys.length, 'key')}}`;
  const entry = (key: string): View => (
    <Entry key={key} name={key} value={(value as Record<string, unknown>)[key]} depth={depth + 1} />
  );
  return (
    <details
      open={isOpen}
      onToggle={(event: Event) => setOpen((event.target as HTMLDetailsElement).open)}
    >
      <summary>
        {name !== undefined && `${escapeInvisible(name.slice(0, STRING_CHARS))}: `}
        {size}
      </summary>
      {isOpen && keys.slice(0, shown).map(entry)}
      {isOpen && keys.length > shown && (
        <button type="button" class="more" onClick={() => setShown(shown * 2)}>
          Show more ({formatInteger(keys.length - shown)} left)
        </button>
      )}
    </details>
  );
}

/** Preformatted text, such as a log or an error. */
export function Code({
  text,
  label = 'Text',
}: {
  readonly text: string;
  readonly label?: string;
}): View {
  return (
    <div class="code" role="group" aria-label={label} tabindex={0}>
      <Copy text={() => text} label={label} />
      <Clipped text={text} chars={TEXT_CHARS} />
    </div>
  );
}

/** The beginning of a text, and a button for more. */
export function Clipped({ text, chars }: { readonly text: string; readonly chars: number }): View {
  const [wanted, setShown] = useState(chars);
  const shown = text.length - wanted > BUTTON_CHARS ? wanted : text.length;
  const more = (): void => setShown(Math.max(TEXT_CHARS, shown * 4));
  return (
    <>
      {escapeInvisible(text.slice(0, shown))}
      {text.length > shown && (
        <button type="button" class="more" onClick={more}>
          Show more ({formatInteger(text.length - shown)} characters left)
        </button>
      )}
    </>
  );
}

function Copy({ text, label }: { readonly text: () => string; readonly label: string }): View {
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(text());
      toast('Copied');
    } catch {
      toast('The browser did not allow copying.', 'bad');
    }
  };
  return (
    <button type="button" class="copy" aria-label={`Copy ${label}`} onClick={() => void copy()}>
      Copy
    </button>
  );
}

/** Changes every five seconds, so that relative times are redrawn. */
const tick = new Store(0);
setInterval(() => document.hidden || tick.set(tick.value + 1), 5000);
const UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1000],
] as const;

/**
 * `5 min ago` or `in 2 h`, with the exact time as its tooltip. `at` is epoch milliseconds or
 * ISO 8601.
 */
export function Time({ at }: { readonly at: number | string | null | undefined }): View {
  useStore(tick);
  const date = new Date(at ?? Number.NaN);
  const ago = Date.now() - date.getTime();
  if (Number.isNaN(ago)) return <span class="dim">–</span>;
  const [unit, ms] = UNITS.find(([, size]) => Math.abs(ago) >= size) ?? UNITS[3];
  const amount = `${formatInteger(Math.floor(Math.abs(ago) / ms))} ${unit}`;
  const text = Math.abs(ago) < 5000 ? 'just now' : ago > 0 ? `${amount} ago` : `in ${amount}`;
  return (
    <time
      datetime={date.toISOString()}
      title={date.toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'long' })}
    >
      {text}
    </time>
  );
}
