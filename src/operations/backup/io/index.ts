/** One file that holds a home: what goes into it, how it is written and read, and what makes a copy safe beside its original. */
export { Archive, ArchiveError, ArchiveWriter, flushed, type Part } from './archive.ts';
export { beginNewLife, copyDatabase } from './new-life.ts';
export { type Found, type PartKind, partKind, partsIn } from './parts.ts';
