/** The title to show beside a task's id, or '' if the id is only a slug of the title. */
import { clean } from './terminal.ts';

export function titleBeside(id: string, title: string): string {
  const slugify = (text: string): string =>
    text
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}]+/gu, '-')
      .replaceAll(/^-|-$/g, '');
  const slug = slugify(title);
  // Compare with the whole slug. An id that was made from a long title contains only its beginning,
  // so that title is still shown.
  return slug === slugify(id) ? '' : clean(title);
}
