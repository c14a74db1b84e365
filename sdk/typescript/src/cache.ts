// A bounded cache for the results of a function.

const ENTRIES_MAX = 4_096;

export function cached<K, V>(compute: (key: K) => V): (key: K) => V {
  const values = new Map<K, V>();
  return (key) => {
    let value = values.get(key);
    if (value === undefined) {
      if (values.size >= ENTRIES_MAX) values.clear();
      value = compute(key);
      values.set(key, value);
    }
    return value;
  };
}
