/**
 * A button for actions that stop work: it acts only after being held, with the pointer, Enter or
 * Space.
 */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Content, View } from '../format.ts';

const HOLD_MS = 800;

export function HoldButton(props: {
  readonly onHeld: () => void;
  readonly disabled?: boolean;
  readonly children: Content;
}): View {
  const [isHeld, setHeld] = useState(false);
  const latest = useRef(props);
  latest.current = props;
  useLayoutEffect(() => {
    const timer = isHeld
      ? setTimeout(() => latest.current.disabled === true || latest.current.onHeld(), HOLD_MS)
      : undefined;
    return () => clearTimeout(timer);
  }, [isHeld]);
  const release = (): void => setHeld(false);
  const press = (): void => setHeld(props.disabled !== true);
  return (
    <button
      type="button"
      class={`button danger hold ${isHeld ? 'held' : ''}`}
      aria-disabled={props.disabled === true}
      onPointerDown={press}
      onKeyDown={({ key, repeat }: KeyboardEvent) =>
        (key === 'Enter' || key === ' ') && !repeat && press()
      }
      onPointerUp={release}
      onPointerLeave={release}
      onKeyUp={release}
      onBlur={release}
    >
      {props.children}
    </button>
  );
}
