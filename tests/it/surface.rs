//! Nothing that a release offered to programs disappears.
