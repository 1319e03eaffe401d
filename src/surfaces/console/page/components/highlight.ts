/** Syntax highlighting. The grammars load on first use, and until then the text is plain. */
import { useEffect, useMemo } from 'preact/hooks';
import { Store, useStore } from '../store.ts';
import type { Token, tokenize } from './grammars.ts';
import './code-colors.css';

export type Highlighter = (lines: readonly string[]) => readonly (readonly Token[])[];

const tokenizer = new Store<typeof tokenize | null>(null);

/** `language` is a name or a file extension. */
export function useHighlighter(language: string): Highlighter {
  const loaded = useStore(tokenizer);
  useEffect(() => {
    // If loading fails, the text stays plain.
    if (language !== '') {
      import('./grammars.ts').then((module) => tokenizer.set(module.tokenize)).catch(() => {});
    }
  }, [language]);
  return useMemo(
    () => (lines) => loaded?.(language, lines) ?? lines.map((text) => [{ text }]),
    [loaded, language],
  );
}
