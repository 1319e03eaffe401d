/** Finds the images in a ticket's description or a comment. */
import { Parser } from 'commonmark';

/** Returns the addresses of the images that the Markdown shows, in order and without duplicates. */
export function imageUrls(markdown: string): string[] {
  const urls = new Set<string>();
  const walker = new Parser().parse(markdown).walker();
  for (let step = walker.next(); step !== null; step = walker.next()) {
    const { node, entering } = step;
    if (entering && node.type === 'image') urls.add(node.destination ?? '');
    if (node.type === 'html_block' || node.type === 'html_inline')
      for (const [, url] of node.literal!.matchAll(/<img\s[^<>]*?src="([^"]*)"/gi)) urls.add(url!);
  }
  urls.delete('');
  return [...urls];
}
