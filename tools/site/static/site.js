// The search excludes a word that starts with a hyphen, so a flag is searched by its name alone.
document.querySelector('.md-search__input').addEventListener('input', ({ target }) => {
  const text = target.value.replace(/(^|\s)--/g, '$1');
  if (text !== target.value) target.value = text;
});
