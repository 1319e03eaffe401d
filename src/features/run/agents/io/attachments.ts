/** Gives an attempt a copy of the run's attachments, the files that come with its tasks, and describes them in the prompt. */

/** The file among the attachments whose text is added to their list in the prompt. */
export const ATTACHMENT_NOTES = '.notes';

export const ATTACHMENT_LIMITS: { readonly files: number; readonly bytes: number } = { files: 50, bytes: 64 * 1024 * 1024 };
