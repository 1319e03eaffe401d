/**
 * Downloads a file that someone attached to an issue or a pull request on GitHub. The address in
 * the Markdown accepts no token, but the rendered HTML has a signed address that works for a few
 * minutes. No download carries the token.
 */
import type { GitHubApi } from './github-api.ts';
import { type List, type Page, select } from './graphql.ts';
import type { Upload } from './types.ts';

const RENDERED = 'id body bodyHTML';
const COMMENTS: List = ['comments', 'first: 100', RENDERED];
const REVIEWS: List = ['reviews', 'first: 50', `${RENDERED} ${select(COMMENTS)}`];
const UUID = '[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}';
/** The path of an image or a video, which captures its id, or of another file. */
const UPLOAD_PATH = new RegExp(
  `^/(?:(?:user-attachments/assets|assets/\\d+)/(${UUID})|(?:user-attachments/)?files/\\d+/[^/]+)$`,
  'i',
);
const STORAGE = /^https:\/\/(private-)?user-images\.githubusercontent\.com$/;

interface Rendered {
  readonly id: string;
  readonly body: string;
  readonly bodyHTML: string;
}

interface Item extends Rendered {
  readonly comments: Page<Rendered>;
  readonly reviews?: Page<Rendered & { comments: Page<Rendered> }> | null;
}

/** Implements `Tracker.download` and `Forge.download`. */
export async function download(
  api: GitHubApi,
  field: 'issue' | 'pullRequest',
  number: number | string,
  link: string,
  bytesMax: number,
): Promise<Upload | null> {
  const url = URL.parse(link, `${api.server}/`);
  if (url === null || url.username + url.password !== '') return null;
  const fetchFile = ({ href }: URL): Promise<Upload> =>
    api.connection.download(href, bytesMax, { isAnonymous: true });
  // Older images are public.
  if (
    api.server === 'https://github.com' &&
    url.origin === 'https://user-images.githubusercontent.com'
  ) {
    return fetchFile(url);
  }
  // Uploads used to be stored below the repository.
  const repository = `/${api.owner}/${api.name}`.toLowerCase();
  const isBelow = url.pathname.toLowerCase().startsWith(`${repository}/`);
  const [isUpload, id] =
    UPLOAD_PATH.exec(url.pathname.slice(isBelow ? repository.length : 0)) ?? [];
  if (url.origin !== new URL(api.server).origin || isUpload === undefined) return null;
  if (!isBelow && !url.pathname.startsWith('/user-attachments/')) return null;
  if (id === undefined) return fetchFile(url);
  const texts = (await readTexts(api, field, number)).filter(({ body }) => body.includes(id));
  // Without a signed address, only a public repository's file can be read.
  return fetchFile(texts.flatMap(({ bodyHTML }) => signedAddresses(api, bodyHTML, id))[0] ?? url);
}

async function readTexts(
  api: GitHubApi,
  field: 'issue' | 'pullRequest',
  number: number | string,
): Promise<Rendered[]> {
  const item = await api.find<Item>(
    field,
    number,
    `${RENDERED} ${select(COMMENTS)} ${field === 'issue' ? '' : select(REVIEWS)}`,
  );
  if (item === null) return [];
  const type = field === 'issue' ? 'Issue' : 'PullRequest';
  const texts = [item, ...(await api.all(item.id, type, COMMENTS, item.comments))];
  for (const review of await api.all(item.id, type, REVIEWS, item.reviews ?? null)) {
    texts.push(
      review,
      ...(await api.all(review.id, 'PullRequestReview', COMMENTS, review.comments)),
    );
  }
  return texts;
}

/**
 * Anyone can put an address into a comment, so it counts only on GitHub's storage, where GitHub
 * names each file after its id.
 */
function signedAddresses(api: GitHubApi, html: string, id: string): URL[] {
  const server = new URL(api.server);
  return Array.from(html.matchAll(/\bsrc="([^"]+)"/g)).flatMap(([, address]) => {
    const url = URL.parse(address!.replaceAll('&amp;', '&'));
    if (url === null || !url.pathname.replace(/\.\w+$/, '').endsWith(id)) return [];
    // GitHub Enterprise Server stores uploads below a path or, with subdomain isolation, on a
    // subdomain.
    const isStorage =
      STORAGE.test(url.origin) ||
      url.origin === `${server.protocol}//media.${server.host}` ||
      (url.origin === server.origin && url.pathname.startsWith('/storage/'));
    return isStorage ? [url] : [];
  });
}
