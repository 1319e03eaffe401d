/**
 * The top of a task's page: one line of evidence, and below it the change beside the conversation.
 */
import { useLayoutEffect } from 'preact/hooks';
import { type Content, useRef, type View } from '../../ui.ts';

/**
 * The two panes fill the rest of the window, and each scrolls by itself. On a narrow screen they
 * follow each other.
 */
export function Workspace({
  change,
  children,
}: {
  readonly change: Content;
  readonly children: Content;
}): View {
  const element = useRef<HTMLDivElement>(null);
  // What is above the panes has no fixed height: titles wrap, and banners come and go.
  useLayoutEffect(() => {
    const panes = element.current!;
    const measure = (): void => {
      const isOpened = panes.parentElement!.querySelector('.runs-summary[open]') !== null;
      if (!isOpened) {
        panes.style.setProperty('--top', `${panes.getBoundingClientRect().top + scrollY}px`);
      }
    };
    const observer = new ResizeObserver(() => requestAnimationFrame(measure));
    observer.observe(document.body);
    measure();
    return () => observer.disconnect();
  }, []);
  return (
    <div class="workspace" ref={element}>
      <section class="workspace-change stack" aria-label="Change" tabindex={0}>
        {change}
      </section>
      {children}
    </div>
  );
}
