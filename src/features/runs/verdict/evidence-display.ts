/**
 * What the layers above need in order to show evidence. They may not import the run's core, and
 * commands that start often cannot afford to load the feature's whole index.
 */
export { assessedEvidence, completionEvidence } from './core/completion.ts';
export { evidenceLabel } from './core/evidence-label.ts';
export {
  describeObjections,
  differenceLines,
  type EvidenceDetail,
  evidenceLines,
  evidenceMarkdown,
  evidenceWarnings,
  listedRequirements,
  NOT_MEASURED,
  objectionSections,
  uncheckedLines,
} from './core/evidence-text.ts';
export {
  reproductionPaths,
  fileListText,
  type Labelled,
  type TaskContent,
  taskContent,
  taskLeftOut,
  taskLabel,
  textWithImages,
} from './core/task-content.ts';
export { shortfallReasons } from './core/shortfalls.ts';
export { unusableOutputLines } from './core/tip-baseline.ts';
export { escapeMarkdown, fenced, oneLine } from './core/markdown-text.ts';
export { isLockFile, isMigration, isMigrationSnapshot } from './core/screening/file-roles.ts';
