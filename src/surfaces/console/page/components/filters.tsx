/**
 * A search box and a drop-down list whose values are stored in the query parameters of the current
 * view.
 */
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { View } from '../format.ts';
import { linkHere, navigate, setQuery, useQuery } from '../router.ts';

/**
 * Applies its text on Enter and when it is cleared. The shortcut `/` focuses the first search box.
 */
export function Search(props: {
  readonly label: string;
  readonly param?: string;
  readonly placeholder?: string;
}): View {
  const { label, param = 'q', placeholder = label } = props;
  const value = useQuery()[param] ?? '';
  const input = useRef<HTMLInputElement>(null);
  // Not on every redraw, which would undo typing.
  useLayoutEffect(() => void (input.current!.value = value), [value]);
  const apply = (event: Event): void => {
    event.preventDefault();
    navigate(linkHere({ [param]: input.current!.value.trim() }));
  };
  return (
    <form class="search" onSubmit={apply}>
      <input
        ref={input}
        type="search"
        aria-label={label}
        placeholder={placeholder}
        onInput={(event: Event) => input.current!.value === '' && apply(event)}
      />
    </form>
  );
}

/** An option is a value, or a value and its label. The first is the default. */
export function Select(props: {
  readonly label: string;
  readonly param: string;
  readonly options: readonly (string | readonly [value: string, label: string])[];
}): View {
  const { label, param } = props;
  const options = props.options.map((option) =>
    typeof option === 'string' ? [option, option] : option,
  );
  const value = useQuery()[param] ?? options[0]?.[0] ?? '';
  // A link may contain a value that is not listed.
  if (!options.some(([id]) => id === value)) options.push([value, value]);
  return (
    <label class="select">
      {label}
      <select
        onChange={(event: Event) =>
          setQuery({ [param]: (event.target as HTMLSelectElement).value })
        }
      >
        {options.map(([id, text]) => (
          <option key={id} value={id} selected={id === value}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}
