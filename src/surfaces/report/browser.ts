/**
 * The script of the HTML report: keyboard shortcuts, the theme switch and copy buttons. The page is complete without it. The
 * source text of `enhancePage` is embedded in the page, so the function must not use anything from outside itself. The browser
 * APIs that it needs are declared below. It creates no markup, stores nothing and makes no network requests.
 */

interface Element {
  readonly classList: { add(name: string): void };
  readonly dataset: Record<string, string | undefined>;
  readonly previousElementSibling: Element | null;
  readonly tagName: string;
  readonly isContentEditable: boolean;
  textContent: string;
  open: boolean;
  addEventListener(type: string, listener: (event: Event) => void): void;
  querySelector(selector: string): Element | null;
  closest(selector: string): Element | null;
  getBoundingClientRect(): { readonly top: number };
  focus(options: { readonly preventScroll: boolean }): void;
  scrollIntoView(): void;
  showModal(): void;
  close(): void;
}

interface Event {
  readonly key: string;
  readonly target: Element;
  readonly ctrlKey: boolean;
  readonly metaKey: boolean;
  readonly altKey: boolean;
  preventDefault(): void;
}

interface Page extends Element {
  readonly documentElement: Element;
  readonly activeElement: Element | null;
  querySelectorAll(selector: string): Iterable<Element>;
}

declare const document: Page;
declare const window: {
  addEventListener(type: string, listener: () => void): void;
  matchMedia(query: string): { readonly matches: boolean };
  setTimeout(run: () => void, ms: number): void;
};
declare const navigator: { readonly clipboard?: { writeText(text: string): Promise<void> } };

export function enhancePage(): void {
  const root = document.documentElement;
  root.classList.add('js');
  const shortcutsDialog = document.querySelector('#keys');

  const toggleTheme = (): void => {
    const currentTheme = root.dataset.theme ?? (window.matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light');
    root.dataset.theme = currentTheme === 'dark' ? 'light' : 'dark';
  };
  /**
   * Moves to the next or previous `<article>` of a kind (a change or a rejection). It starts from the focused article, or else
   * from the top of the window.
   */
  const moveToArticle = (kind: string, forward: boolean): void => {
    const all = [...document.querySelectorAll(`article[data-kind="${kind}"]`)];
    const focusedIndex = all.indexOf(document.activeElement?.closest('article') ?? root);
    // The first article below the sticky header, which is about 60 pixels high.
    const firstVisibleIndex = all.findIndex((each) => each.getBoundingClientRect().top > 60);
    const targetIndex =
      focusedIndex >= 0
        ? focusedIndex + (forward ? 1 : -1)
        : forward
          ? firstVisibleIndex
          : (firstVisibleIndex < 0 ? all.length : firstVisibleIndex) - 1;
    const next = all[targetIndex];
    if (next === undefined) return;
    const folded = next.querySelector('details');
    if (folded !== null) folded.open = true;
    next.focus({ preventScroll: true });
    next.scrollIntoView();
  };
  const actions: Record<string, () => void> = {
    j: () => moveToArticle('change', true),
    k: () => moveToArticle('change', false),
    n: () => moveToArticle('refusal', true),
    p: () => moveToArticle('refusal', false),
    t: toggleTheme,
    '?': () => shortcutsDialog?.showModal(),
  };
  document.addEventListener('keydown', (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const action = Object.hasOwn(actions, event.key) ? actions[event.key] : undefined;
    if (action === undefined || (shortcutsDialog?.open ?? false)) return;
    event.preventDefault();
    action();
  });
  document.addEventListener('click', (event) => {
    const button = event.target.closest('button');
    if (button === null) return;
    if (button.dataset.do === 'theme') toggleTheme();
    if (button.dataset.do === 'keys') shortcutsDialog?.showModal();
    if (button.dataset.do === 'close') shortcutsDialog?.close();
    if (button.dataset.do !== 'copy') return;
    const showLabel = (text: string): void => {
      button.textContent = text;
      window.setTimeout(() => (button.textContent = 'Copy'), 1500);
    };
    const copied = navigator.clipboard?.writeText(button.previousElementSibling?.textContent ?? '');
    if (copied === undefined) showLabel('Copy failed');
    else
      copied.then(
        () => showLabel('Copied'),
        () => showLabel('Copy failed'),
      );
  });
  // Expands collapsed sections for printing, in browsers that cannot do that with CSS.
  window.addEventListener('beforeprint', () => {
    for (const each of document.querySelectorAll('details')) each.open = true;
  });
}
