/**
 * Keeps what a person has typed or attached but not sent, across reloads and tabs. Text is in
 * `localStorage`, which is written at once, and images are in IndexedDB, which has room for them. A
 * draft belongs to one state directory and one person.
 */
import { toast } from './components/dialog.tsx';
import type { Schema } from './routes.ts';
import { session } from './session.ts';
import { Store } from './store.ts';

export type Images = readonly Schema<'UploadedImage'>[];

/** What every draft has beside its own contents. */
export interface Drafted {
  /**
   * An idempotency key, which changes with each edit. Sending the same draft again after a lost
   * response has no effect.
   */
  readonly id: string;
  readonly images: Images;
}

const PREFIX = 'skein-draft ';
const IMAGE_STORE = 'images';
/** The drafts in use, by their key in both stores. */
const drafts = new Map<string, { readonly read: () => void }>();

addEventListener('storage', ({ key }) => drafts.get(key ?? '')?.read());

/** Returns the signed-in person's draft about `subject`. */
export function openDraft<D extends { readonly read: () => void }>(
  subject: string,
  create: (key: string) => D,
): D {
  const key = draftKey(subject);
  if (!drafts.has(key)) drafts.set(key, create(key));
  return drafts.get(key) as D;
}

export function discardDraft(subject: string): Promise<void> {
  return discard((key) => key === draftKey(subject));
}

/** For a sign-out. */
export function discardAllDrafts(): Promise<void> {
  return discard(() => true);
}

/** For a sign-in: the person who used this browser before may not have signed out. */
export function discardOthersDrafts(home: string, person: string): Promise<void> {
  const startOf = (...parts: string[]): string => `${PREFIX}${JSON.stringify(parts).slice(0, -1)},`;
  return discard((key) => key.startsWith(startOf(home)) && !key.startsWith(startOf(home, person)));
}

/** An observable draft. `T` is its contents apart from the images, which must be JSON. */
export class Draft<T extends object> extends Store<T & Drafted> {
  readonly #key: string;
  readonly #empty: T;
  /** Changes with the stored images, and is empty without any. */
  #imagesId = '';
  /** Resolves once `value` has the images that were last stored. */
  settled: Promise<void> = Promise.resolve();

  constructor(key: string, empty: T) {
    super({ ...empty, id: '', images: [] });
    this.#key = key;
    this.#empty = empty;
    this.read();
  }

  edit(changes: Partial<T>): void {
    this.set({ ...this.value, ...changes, id: randomId() });
    const { id, images: _stored, ...contents } = this.value;
    const isEmpty =
      this.#imagesId === '' && JSON.stringify(contents) === JSON.stringify(this.#empty);
    try {
      if (isEmpty) {
        localStorage.removeItem(this.#key);
      } else {
        localStorage.setItem(
          this.#key,
          JSON.stringify({ ...contents, id, imagesId: this.#imagesId }),
        );
      }
    } catch {
      warnNotStored();
    }
  }

  /**
   * The change shows only once it is stored, so a reload never loses an image that was on screen.
   */
  editImages(change: (images: Images) => Images): Promise<void> {
    this.settled = this.settled.then(async () => {
      const images = change(this.value.images);
      if (images.length + this.value.images.length === 0) return;
      const writing =
        images.length === 0
          ? inImageStore((all) => all.delete(this.#key))
          : inImageStore((all) => all.put(images, this.#key));
      await writing.catch(warnNotStored);
      this.#imagesId = images.length === 0 ? '' : randomId();
      this.set({ ...this.value, images });
      this.edit({});
    });
    return this.settled;
  }

  /** Takes over what is stored, as after an edit in another tab. */
  read(): void {
    const { imagesId = '', ...stored } = readEntry(this.#key);
    const images = imagesId === '' ? [] : this.value.images;
    const mustLoad = imagesId !== '' && imagesId !== this.#imagesId;
    this.#imagesId = imagesId;
    this.set({ ...this.#empty, id: '', ...stored, images });
    if (mustLoad) this.settled = this.settled.then(() => this.#loadImages());
  }

  async #loadImages(): Promise<void> {
    const images = await inImageStore<Images | undefined>((all) => all.get(this.#key)).catch(
      () => undefined,
    );
    if (images !== undefined) return this.set({ ...this.value, images });
    if (this.#imagesId !== '') {
      toast('The browser has lost the images of your draft. Attach them again.', 'bad');
    }
    this.#imagesId = '';
  }
}

function draftKey(subject: string): string {
  const { home, person } = session.value!;
  return PREFIX + JSON.stringify([home, person.name, subject]);
}

async function discard(isDiscarded: (key: string) => boolean): Promise<void> {
  const ofImages = await inImageStore((all) => all.getAllKeys()).catch((): IDBValidKey[] => []);
  const keys = new Set([...Object.keys(localStorage), ...ofImages.map(String)]);
  for (const key of [...keys].filter((one) => one.startsWith(PREFIX) && isDiscarded(one))) {
    localStorage.removeItem(key);
    drafts.get(key)?.read();
    if (ofImages.includes(key)) await inImageStore((all) => all.delete(key));
  }
}

function readEntry(key: string): { readonly imagesId?: string } {
  try {
    return JSON.parse(localStorage.getItem(key) ?? '{}') as object;
  } catch {
    return {};
  }
}

/** Resolves with the request's result once its transaction has committed. */
function inImageStore<R>(request: (store: IDBObjectStore) => IDBRequest<R>): Promise<R> {
  return new Promise((resolve, reject) => {
    const fail = (): void => reject(new Error("The browser's storage has failed."));
    const opening = indexedDB.open('skein-drafts');
    opening.addEventListener('upgradeneeded', () => opening.result.createObjectStore(IMAGE_STORE));
    opening.addEventListener('error', fail);
    opening.addEventListener('success', () => {
      const transaction = opening.result.transaction(IMAGE_STORE, 'readwrite');
      const made = request(transaction.objectStore(IMAGE_STORE));
      transaction.addEventListener('complete', () => resolve(made.result));
      transaction.addEventListener('abort', fail);
      opening.result.close();
    });
  });
}

function warnNotStored(): void {
  toast('The browser cannot store your draft, so a reload would lose it.', 'bad');
}

function randomId(): string {
  return crypto.getRandomValues(new Uint32Array(4)).join('-');
}
