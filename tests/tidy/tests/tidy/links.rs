//! Every link between the Markdown pages leads to an existing file and heading.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the pages in `folder`, and in its subfolders if they belong to `docs`.
fn pages(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).expect("the folder exists").map(|entry| entry.expect("it can be read").path());
    let expand = |path: PathBuf| match path.extension() {
        None if path.is_dir() && path.iter().any(|part| part == "docs") => pages(&path),
        Some(extension) if extension == "md" => vec![path],
        _ => Vec::new(),
    };
    paths.flat_map(expand).collect()
}

/// Returns the anchor of a heading, as GitHub derives it.
fn anchor(heading: &str) -> String {
    let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    title.chars().filter(|letter| letter.is_alphanumeric() || "-_".contains(*letter)).collect()
}

#[test]
fn links_lead_to_existing_files_and_headings() {
    // Tests run in the folder of their package.
    let pages = pages(Path::new("../.."));
    assert!(50 < pages.len(), "the manual is found");
    for page in pages {
        for rest in fs::read_to_string(&page).unwrap().split("](").skip(1) {
            let link = rest.split(')').next().unwrap();
            if link.starts_with("http") {
                continue;
            }
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.parent().unwrap().join(file) };
            let has_heading = |text: String| text.lines().any(|line| line.starts_with('#') && anchor(line) == heading);
            let exists = target.exists() && (heading.is_empty() || fs::read_to_string(&target).is_ok_and(has_heading));
            assert!(exists, "{} links to {link}", page.display());
        }
    }
}
