/** The parts of the numbered mesh's state that the page shows. */
import type { Schema } from './routes.ts';

export type Mesh = Schema<'NumberedMesh'>;
export type Operation = NonNullable<Mesh['last']>;

/** What the page is made with. */
export interface Boot {
  /** By number of a pixel, light and dark. */
  readonly palettes: readonly [readonly string[], readonly string[]];
  readonly states: readonly string[];
  readonly classes: readonly string[];
}

/** What a verb answered: its document, and whether it did it. */
export interface Answer {
  readonly ok: boolean;
  readonly says: readonly string[];
  readonly next: string;
}
