// Follows the cursors of a listing. Any page can be short or empty.

import { ApiError, FormatError } from './errors.js';
import { Fields } from './json.js';

const PAGE_ROWS = 1000;

export interface Pages {
  first: Fields;
  /** The rows in `field` of all pages. Each loop starts at the first. A row inherits the fields of its page. */
  rows<T>(field: string, convert: (row: Fields) => T): AsyncIterable<T>;
}

/** Reads the first page. `read` adds its argument to the query. */
export async function readPages(read: (query: string) => Promise<Fields>): Promise<Pages> {
  const first = await read(`limit=${PAGE_ROWS}`);

  async function* rows<T>(field: string, convert: (row: Fields) => T): AsyncGenerator<T, void> {
    let page = first;
    for (;;) {
      for (const row of page.array(field)) yield convert(new Fields({ ...page.values, ...new Fields(row).values }));
      if (!page.has('next')) return;

      const after = page.string('next');
      page = await read(`limit=${PAGE_ROWS}&after=${encodeURIComponent(after)}`);
      if (gaps(page).some((gap) => !gaps(first).includes(gap))) {
        throw new ApiError(410, 'Pruned', 'history was pruned during the listing; request it again');
      }
      if (page.values.next === after) throw new FormatError('the cursor of the response does not advance');
    }
  }

  return { first, rows: (field, convert) => ({ [Symbol.asyncIterator]: () => rows(field, convert) }) };
}

function gaps(page: Fields): string[] {
  return page.has('gaps') ? page.array('gaps').map((gap) => new Fields(gap).string('message')) : [];
}
